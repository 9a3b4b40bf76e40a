//! The rules that hold for every input. The fuzz targets check them here, and
//! `native/core/tests/corpus.rs` checks them with the inputs that fuzzing found.

mod heap;
pub mod rules;

pub use heap::try_rule;
