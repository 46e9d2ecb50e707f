//! Knows who has an image, and decides who gets it.
