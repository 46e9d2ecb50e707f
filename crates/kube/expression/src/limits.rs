//! The limits of expressions. A unit of cost is about one step, or ten bytes that are read.

/// The length of an expression, as in cel-go's parser.
pub const MAX_SOURCE_BYTES: usize = 100_000;

/// How deep brackets and conditionals may nest. CEL's specification asks for 32.
pub const MAX_NESTING_LEVELS: usize = 48;

/// The depth of a syntax tree, and of a value that an expression builds. Both are walked by
/// recursion, which must fit the stack of a thread.
pub const MAX_DEPTH_LEVELS: usize = 100;

/// The regular expressions that are written out in one expression. Each is compiled and kept.
pub const MAX_PATTERNS: usize = 100;

/// A compiled regular expression of ordinary size. Larger ones cost more to compile and to run.
pub const SMALL_PATTERN_BYTES: usize = 32 << 10;

/// A compiled regular expression. A class of Unicode letters that repeats 63 times still fits.
pub const MAX_PATTERN_BYTES: usize = 4 << 20;

/// The cost of one evaluation (`PerCallLimit` in Kubernetes).
pub const MAX_EVALUATION_COST: u64 = 1_000_000;

/// The cost of all evaluations for one object or one policy (`RuntimeCELCostBudget`).
pub const MAX_REQUEST_COST: u64 = 10_000_000;

/// The estimated cost of a validation rule (`StaticEstimatedCostLimit`).
pub const MAX_ESTIMATED_COST: u64 = 10_000_000;

/// The size of a request. It bounds lists and maps whose schema has no limit.
pub const MAX_REQUEST_BYTES: u64 = 3 << 20;

/// The cost of one question to the authorizer. Roles are in memory, so it is less than in
/// Kubernetes.
pub const ACCESS_CHECK_COST: u64 = 10_000;

/// The decimal exponent of a quantity, up or down. `kube-cel` compares quantities in 128 bits and
/// overflows silently beyond them. The range holds everything from `1n` to `8Ei`.
pub const QUANTITY_EXPONENTS: std::ops::RangeInclusive<i64> = -12..=24;

/// The part of a value that an error message repeats.
pub const MAX_QUOTED_CHARS: usize = 200;
