//! What the command, the console and alerts ask of a cluster.
