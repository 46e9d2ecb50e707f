//! The catalogue of kinds, access rules, admission, and the one way to write an object.
