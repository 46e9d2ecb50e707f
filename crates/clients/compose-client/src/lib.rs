//! Reads, builds and takes over compose projects on a client's machine.
