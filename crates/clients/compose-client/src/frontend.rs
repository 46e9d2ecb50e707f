//! The port to the program that works on a project for a person.

use futures::future::LocalBoxFuture;
use pontoon_operations::internal::Session;
use std::{error::Error, io, path::PathBuf};

/// A failure of the front end's own. It comes back unchanged in a `ComposeError`.
pub type FrontendError = Box<dyn Error + Send + Sync>;

/// How the nodes get an image.
#[derive(Debug)]
pub enum ImageSource {
    /// From a file that `docker save` has written.
    Archive(PathBuf),
    /// From its registry, by this reference.
    Registry(String),
}

/// Tells a person what goes on, and has their input.
pub trait Frontend {
    /// Prints a warning or a step.
    fn note(&mut self, text: &str);

    /// Whether anybody sees [`Self::progress`].
    fn shows_progress(&self) -> bool;

    /// Shows `title`, and then each text that the result is called with, until that is dropped.
    fn progress(&self, title: String) -> Box<dyn Fn(String)>;

    /// Standard input, which may have at most `limit` bytes.
    fn read_input(&mut self, limit: usize) -> LocalBoxFuture<'_, io::Result<Vec<u8>>>;

    /// Gives an image to all nodes, and tells how each one fared. False if one has failed.
    fn distribute_image<'a>(
        &self,
        session: &'a Session,
        source: ImageSource,
    ) -> LocalBoxFuture<'a, Result<bool, FrontendError>>;
}
