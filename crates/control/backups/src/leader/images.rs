//! Gives the series of images their names, which a listing needs after the nodes have forgotten them.

use super::Leader;
use crate::records::{self, Series};
use crate::{Error, images};

impl Leader<'_> {
    pub(super) async fn name_images(&self) -> Result<(), Error> {
        let used = images::used(&self.view());
        for (path, name) in &used {
            let written = self.write(|draft| {
                if records::get::<Series>(draft.view, path).is_some_and(|it| it.image != *name) {
                    records::change(draft, path, |it: &mut Series| it.image.clone_from(name));
                }
                Ok(())
            });
            written.await?;
        }
        Ok(())
    }
}
