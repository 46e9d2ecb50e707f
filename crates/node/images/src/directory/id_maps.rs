//! Keeps the owners in layers true when the user namespace of a node changes.
//!
//! A file keeps its owner as an id of the machine, and a namespace with one user gives all files to
//! that user. So layers are right only for the maps with which they were unpacked.

use std::fs;
use std::io;
use std::path::Path;

use super::{node, replace};
use crate::library::LibraryError;

/// The maps with which the layers were unpacked. Without this file they had one user.
const RECORD: &str = "id-maps";

/// Layers of other maps, until they are removed.
const OUTDATED: &str = "outdated";

/// Discards the layers in a library's directory if this process has other ids than the one that
/// unpacked them. The blobs stay, and each image is unpacked again at its next use.
///
/// Call it before the library is opened. A namespace never changes its maps, so the layers of its
/// running containers stay.
///
/// # Errors
/// [`LibraryError::Node`].
pub fn follow_id_maps(root: &Path) -> Result<(), LibraryError> {
    let read = |name: &str| fs::read_to_string(format!("/proc/self/{name}"));
    let all = || follow(root, &read("uid_map")?, &read("gid_map")?);
    all().map_err(|error| {
        let what = format!("give the images in {} their owners", root.display());
        node(what, &error)
    })
}

fn follow(root: &Path, users: &str, groups: &str) -> io::Result<()> {
    let maps = match (users.lines().count(), groups.lines().count()) {
        (1, 1) => String::new(),
        _ => format!("{users}\n{groups}"),
    };
    let before = match fs::read_to_string(root.join(RECORD)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read?,
    };
    let outdated = root.join(OUTDATED);
    if before != maps {
        fs::create_dir_all(&outdated)?;
        let aside = tempfile::tempdir_in(&outdated)?.keep();
        for part in ["layers", "scratch"] {
            match fs::rename(root.join(part), aside.join(part)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                moved => moved?,
            }
        }
        replace(&root.join(RECORD), maps.as_bytes())?;
    }
    // Files of ids that the namespace has lost can be removed only when it has them again.
    if let Err(error) = fs::remove_dir_all(&outdated)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(directory = %outdated.display(), %error, "layers of other ids are left over");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers_are_discarded_exactly_when_the_maps_change() {
        let root = tempfile::tempdir().expect("a directory");
        let (layer, blob) = (root.path().join("layers/a"), root.path().join("blobs/a"));
        fs::create_dir_all(&blob).expect("made");
        let one = "0 1000 1\n";
        let (many, others) = ("0 1000 1\n1 100000 65536\n", "0 1000 1\n1 200000 65536\n");
        for (users, groups, kept) in [
            (one, one, true),
            (many, many, false),
            (many, many, true),
            (many, others, false),
            (one, one, false),
            (one, one, true),
        ] {
            fs::create_dir_all(&layer).expect("made");
            follow(root.path(), users, groups).expect("followed");
            assert_eq!(layer.exists(), kept, "{users:?} {groups:?}");
            assert!(blob.exists() && !root.path().join(OUTDATED).exists());
        }
    }
}
