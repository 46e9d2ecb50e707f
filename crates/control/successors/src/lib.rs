//! Prepares the pods that replace others: placement, spares and images.
