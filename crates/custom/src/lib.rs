//! Custom resources: their definitions, and the kinds that are made from them.
