//! Container images on a node: from registries and archives into a [`Library`].
//!
//! A library is where a runtime keeps images. This crate fetches, checks, names and lists them, the
//! same way for every runtime: [`Images`] is what a runtime embeds. [`DirectoryLibrary`] is a
//! library for runtimes without a daemon.
//!
//! Nothing here starts a container.

mod access;
pub mod archive;
mod cache;
mod compression;
mod defaults;
pub mod directory;
mod flights;
mod grants;
mod holes;
pub mod image;
pub mod images;
mod keyring;
pub mod library;
pub mod limits;
pub mod logins;
pub mod manifest;
mod members;
pub mod platform;
mod program;
pub mod providers;
mod puller;
pub mod reference;
pub mod registries;
mod registry;
pub mod route;
#[cfg(test)]
mod sample;
mod sharing;
pub mod stored;
mod turns;

pub use directory::DirectoryLibrary;
pub use image::{Digest, Image, ImageConfig, Layer};
pub use images::delegated::{Delegated, Engine, Kept};
pub use images::{ImageSettings, Images};
pub use library::{Ingest, Library, LibraryError};
pub use reference::Reference;
