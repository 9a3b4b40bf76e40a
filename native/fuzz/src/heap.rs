//! Counts the memory that a rule allocates while it checks an input. No input may cause a leak, or
//! need much memory.
//!
//! The leak sanitizer would find leaks too, but fuzzing runs at a fifth of the speed with it.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
};

/// The most bytes that a rule may hold at once. That is enough for the largest input, with 300
/// peers and 64 packets. A stranger's packet must not make a node allocate more.
const MOST: usize = 384 * 1024;

thread_local! {
    static HELD: Cell<usize> = const { Cell::new(0) };
    static PEAK: Cell<usize> = const { Cell::new(0) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Checks a rule with an input.
///
/// # Panics
/// If the rule doesn't hold, leaks memory or needs too much.
pub fn try_rule(rule: fn(&[u8]), input: &[u8]) {
    // The first run may initialize statics, which looks like a leak. So only a second failure
    // counts.
    if measure(rule, input) != Ok(()) {
        assert_eq!(measure(rule, input), Ok(()));
    }
}

#[derive(Debug, PartialEq)]
enum Excess {
    Leaked(usize),
    Took(usize),
}

fn measure(rule: fn(&[u8]), input: &[u8]) -> Result<(), Excess> {
    let before = HELD.get();
    PEAK.set(before);
    rule(input);
    match (HELD.get().wrapping_sub(before), PEAK.get().wrapping_sub(before)) {
        (0, ..=MOST) => Ok(()),
        (0, peak) => Err(Excess::Took(peak)),
        (left, _) => Err(Excess::Leaked(left)),
    }
}

fn took(bytes: usize) {
    HELD.set(HELD.get().wrapping_add(bytes));
    PEAK.set(PEAK.get().max(HELD.get()));
}

fn gave(bytes: usize) {
    HELD.set(HELD.get().wrapping_sub(bytes));
}

// SAFETY: the system's allocator does all the work.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        took(layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        took(layout.size());
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        took(size);
        gave(layout.size());
        unsafe { System.realloc(memory, layout, size) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        gave(layout.size());
        unsafe { System.dealloc(memory, layout) }
    }
}
