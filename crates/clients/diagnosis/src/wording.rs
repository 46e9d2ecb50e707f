//! All that a diagnosis can say: each code with its fields and its sentence. Rules choose codes,
//! and never see a sentence.
//!
//! To add a code, add a line such as `NoAddress(port: i32, node) = "has none on {node}:{port}.";`
//! to a table. It gives the variant, the constructor `no_address(port, node)`, the text, the JSON
//! and the row in docs/reference/findings.md. A field without a type is a `String`. Scripts rely on
//! the names of codes and fields, so those stay. Sentences may change.

macro_rules! codes {
    (
        $(#[$meta:meta])* enum $name:ident;
        $($code:ident $(($($field:ident $(: $type:ty)?),+))? = $text:literal $(, $arg:expr)*;)*
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        #[allow(missing_docs, reason = "the sentence of a code explains its fields")]
        pub enum $name {
            $($code $({ $($field: $crate::wording::Field<$($type)?>),+ })?,)*
        }

        #[allow(missing_docs, reason = "each builds the variant of its name")]
        impl $name {
            /// Each code with its fields and the pattern of its sentence.
            pub const CODES: &[$crate::wording::Code] =
                &[$((stringify!($code), &[$($(stringify!($field)),+)?], $text)),*];

            $($(pastey::paste! {
                pub fn [<$code:snake>](
                    $($field: impl Into<$crate::wording::Field<$($type)?>>),+
                ) -> Self {
                    Self::$code { $($field: $field.into()),+ }
                }
            })?)*

            /// The name of the variant.
            #[must_use]
            pub const fn code(&self) -> &'static str {
                match self {
                    $(Self::$code { .. } => stringify!($code),)*
                }
            }
        }

        impl std::fmt::Display for $name {
            #[allow(unused_variables, reason = "a field may be only for programs")]
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$code $({ $($field),+ })? => write!(f, $text $(, $arg)*),)*
                }
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                use serde::ser::SerializeMap as _;
                let mut map = to.serialize_map(None)?;
                map.serialize_entry("code", self.code())?;
                match self {
                    $(Self::$code $({ $($field),+ })? => {
                        $($(map.serialize_entry(stringify!($field), $field)?;)+)?
                    })*
                }
                map.serialize_entry("text", self.to_string().trim())?;
                map.end()
            }
        }
    };
}

mod checks;
mod evidence;
mod phrases;
mod states;
pub(crate) mod text;
mod waits;

pub use checks::{Check, Traffic};
pub use evidence::{Demand, Evidence, Scope, Unavailable};
pub use phrases::{Age, Exit, JobCounts, NetworkPath, NodeFault, Probe};
pub(crate) use phrases::{event_age, explanation};
pub use states::State;
pub use waits::{Rollout, Wait};

/// The type of a field.
pub type Field<T = String> = T;

/// A code, its fields and the pattern of its sentence.
pub type Code = (&'static str, &'static [&'static str], &'static str);
