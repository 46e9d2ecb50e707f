//! Who gets in, what they may do, and what is encrypted.

mod access;
mod accounts;
mod authorities;
mod certificates;
mod doors;
mod encryption;
mod host_image;
mod signin;
