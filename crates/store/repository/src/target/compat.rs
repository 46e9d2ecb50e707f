//! Forms that released programs call.

use super::{Depth, Target, is_path, join, layout};
use crate::StoreError;
use crate::limits::NAME_PARTS_COUNT;

impl Target {
    /// The names of the repositories, sorted.
    ///
    /// # Errors
    /// See [`StoreError`].
    #[deprecated(note = "a cluster has one repository; open it by its name")]
    pub fn repositories(&self) -> Result<Vec<String>, StoreError> {
        let objects = self.objects()?;
        let (mut found, mut waiting) = (Vec::new(), vec![(String::new(), 0)]);
        while let Some((path, depth)) = waiting.pop() {
            let listing = objects.list(&path, Depth::Children)?;
            if depth > 0 && listing.files.iter().any(|it| it.0 == layout::CONFIG) {
                found.push(path);
            } else if depth < NAME_PARTS_COUNT {
                let names = listing.directories.iter().filter(|name| is_path(name));
                waiting.extend(names.map(|name| (join(&path, name), depth + 1)));
            }
        }
        found.sort();
        Ok(found)
    }
}
