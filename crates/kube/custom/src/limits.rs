//! Limits on definitions and on the work that they cause. Each says why that number.

/// Steps in which one object is defaulted, and again in which it is validated: about a second of
/// work. An object of the largest size needs a tenth with the schemas that generators write.
pub const STEPS: usize = 20_000_000;

/// Errors that are reported of one object. Nobody reads more, and each takes memory.
pub const ERRORS: usize = 200;

/// Longest message of an error, in bytes. Messages quote values and patterns of any size.
pub const MESSAGE_BYTES: usize = 2048;

/// The sizes that a compiled pattern is counted with, in bytes. `\p{L}{1,256}`, which schemas of
/// cloud tags use, needs the last.
pub const PATTERN_BYTES: [usize; 4] = [32 << 10, 256 << 10, 2 << 20, 16 << 20];

/// Memory of all patterns of one definition.
pub const PATTERNS_BYTES: usize = 128 << 20;

/// Estimated cost of all rules of a schema: Kubernetes' `StaticEstimatedCRDCostLimit`.
pub const SCHEMA_COST: u64 = 100_000_000;

/// Selectable fields of a version: Kubernetes' `MaxSelectableFields`.
pub const SELECTABLE_FIELDS: usize = 8;

/// Most versions, short names, categories, and columns of a version. Each is in every discovery
/// document or table row. Definitions generated from cloud APIs have up to 20 versions.
pub const LISTED: usize = 128;

/// Longest JSONPath of a column or a scale, in bytes. It is evaluated for every row.
pub const PATH_BYTES: usize = 1024;

/// Commas in such a path. Each union multiplies what the path finds, and so does a second `..`.
pub const PATH_COMMAS: usize = 8;

/// Longest deprecation warning, in bytes: Kubernetes' limit.
pub const WARNING_BYTES: usize = 256;

/// Memory for the names and columns of all definitions that a process has ever served. A usual
/// definition takes a kilobyte. Beyond this, the server takes no further definitions.
pub const INTERNED_BYTES: usize = 256 << 20;
