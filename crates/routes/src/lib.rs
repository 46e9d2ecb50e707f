//! The table by which a node routes HTTP and TLS from outside.
