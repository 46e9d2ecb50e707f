//! The console as the front end of a compose project.

use crate::verbs::image::{Images, LoadArgs, NameArgs, PlaceArgs};
use crate::{console::Console, exit, progress::Progress};
use futures::future::LocalBoxFuture;
use pontoon_compose_client::internal::{Frontend, FrontendError, ImageSource};
use pontoon_operations::internal::Session;
use std::io;

impl Frontend for Console {
    fn note(&mut self, text: &str) {
        Console::note(self, text);
    }

    fn shows_progress(&self) -> bool {
        self.terminal().errors
    }

    fn progress(&self, title: String) -> Box<dyn Fn(String)> {
        let progress = Progress::new(self, title);
        Box::new(move |text| progress.set(text))
    }

    fn read_input(&mut self, limit: usize) -> LocalBoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(Console::read_input(self, limit))
    }

    fn distribute_image<'a>(
        &self,
        session: &'a Session,
        source: ImageSource,
    ) -> LocalBoxFuture<'a, Result<bool, FrontendError>> {
        let place = PlaceArgs {
            nodes: Vec::new(),
            runtime: None,
        };
        let verb = match source {
            ImageSource::Archive(file) => Images::Load(LoadArgs { file, place }),
            ImageSource::Registry(image) => Images::Pull(NameArgs { image, place }),
        };
        // Standard output may carry the manifests.
        let mut aside = Console::new(
            Box::new(io::stderr()),
            Box::new(io::stderr()),
            Box::new(tokio::io::empty()),
            self.terminal(),
        );
        Box::pin(async move { Ok(Box::pin(verb.run(session, &mut aside)).await? == exit::OK) })
    }
}
