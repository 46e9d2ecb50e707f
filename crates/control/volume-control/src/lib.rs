//! The leader's work on volumes: moves and replicas.
