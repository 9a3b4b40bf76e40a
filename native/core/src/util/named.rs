//! Enums whose variants have names in Elixir.

/// Defines an enum without fields, with `name()` and the list `ALL` of its variants.
macro_rules! named {
    ($(#[$about:meta])* $enum:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $enum {
            $($(#[$doc])* $variant,)+
        }

        impl $enum {
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}

/// Defines an enum whose variants may have fields, with `name()` and the list `NAMES` of all names.
macro_rules! named_with_fields {
    ($(#[$about:meta])* $enum:ident {
        $($(#[$doc:meta])*
        $variant:ident
            $(($($item:ty),+))?
            $({ $($(#[$field_doc:meta])* $field:ident: $type:ty),+ $(,)? })?
            = $name:literal,)+
    }) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $enum {
            $($(#[$doc])*
            $variant $(($($item),+))? $({ $($(#[$field_doc])* $field: $type,)+ })?,)+
        }

        impl $enum {
            pub const NAMES: &[&str] = &[$($name,)+];

            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $name,)+
                }
            }
        }
    };
}

pub(crate) use {named, named_with_fields};
