//! Files that travel in Secrets: `secrets`, `configs`, and copies of bind mounts. None goes into a
//! ConfigMap, because configuration often holds passwords.

use super::{
    Draft, Renderer, external,
    volumes::{self, mount_at},
};
use crate::Entry;
use crate::limits::{COPIED_BYTES, COPIED_ENTRIES};
use crate::machine::FileAccess;
use crate::node::{Node, Result};
use crate::object::annotate;
use crate::units::{digest, label, unique_label};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use k8s_openapi::api::core::v1::{KeyToPath, SecretVolumeSource, Volume};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_types::internal::suggest;
use pontoon_types::internal::volume_annotations::FILE_OWNERS;
use serde_json::{Value, json};
use std::{collections::BTreeMap, path::Path};

/// Contents, owners and modes by their paths below a mount. A single file has the empty path.
type Files = BTreeMap<String, (Vec<u8>, FileAccess)>;

/// Of a file that has no owner and mode of its own.
const PUBLIC: FileAccess = FileAccess {
    owner: (0, 0),
    mode: 0o444,
};

/// The key of a single file.
const SINGLE: &str = "content";

/// On the Secret of a secret or config: stands for the path of its file.
const FILE: &str = "compose.pontoon/file";

/// Whether two Secrets of one name are copies of the same path, which Docker would have mounted. Other
/// compose files or variables can give that name to another file, or to a text.
pub fn have_one_source(stored: &ObjectMeta, rendered: &ObjectMeta) -> bool {
    let [stored_file, file] = [stored, rendered].map(|it| it.annotations.as_ref()?.get(FILE));
    // The name of a bind mount's copy is made of its path, and has no dot.
    let is_bind = rendered.name.as_ref().is_some_and(|it| !it.contains('.'));
    is_bind || (file.is_some() && file == stored_file)
}

impl Renderer<'_> {
    pub(super) fn secret(
        &mut self,
        draft: &mut Draft<'_>,
        from: &Node,
        name: &str,
        data: &BTreeMap<String, Vec<u8>>,
        file: Option<&Path>,
    ) -> Result<()> {
        let data = Value::from_iter(
            data.iter()
                .map(|(key, bytes)| (key, STANDARD.encode(bytes))),
        );
        let (data_digest, mut secret) = (digest(&data.to_string()), json!({"data": data}));
        let version = match &self.target.secrets {
            Some(versions) => versions.assign(name, &data_digest, &mut secret),
            None => data_digest,
        };
        draft.inputs += &version;
        if let Some(file) = file {
            annotate(&mut secret, FILE, &self.volume_name(file));
        }
        self.add(from, "Secret", name, secret)
    }

    pub(super) fn gather(&self, from: &Node, root: &Path) -> Result<Files> {
        let (mut files, mut left, mut entries, mut total_bytes) =
            (Files::new(), vec![root.to_owned()], 0, 0);
        while let Some(path) = left.pop() {
            self.budget.pay(&from.at, path.as_os_str().len())?;
            let unread = |error| {
                from.at
                    .says(format!("{} cannot be read: {error}", path.display()))
            };
            match self.machine.entry(&path).map_err(unread)? {
                Entry::Missing => {}
                Entry::Special => {
                    return from.refuse(format!(
                        "{} is not a file that can be copied",
                        path.display()
                    ));
                }
                Entry::Directory => {
                    let mut names = self.machine.names(&path).map_err(unread)?;
                    names.retain(|it| {
                        !matches!(&**it, ".git" | ".gitkeep" | ".gitignore" | ".keep")
                    });
                    entries += names.len();
                    left.extend(names.iter().map(|it| path.join(it)));
                }
                entry => {
                    let bytes = self.machine.bytes(&path).map_err(unread)?;
                    self.budget
                        .pay_for_file(&from.at, &path, bytes.len().min(COPIED_BYTES))?;
                    total_bytes += bytes.len();
                    let mode = if entry == Entry::Program {
                        0o555
                    } else {
                        0o444
                    };
                    let access = self.machine.access(&path).map_err(unread)?;
                    files.insert(
                        path.strip_prefix(root)
                            .unwrap_or(&path)
                            .display()
                            .to_string(),
                        (bytes, access.unwrap_or(FileAccess { mode, ..PUBLIC })),
                    );
                }
            }
            if entries > COPIED_ENTRIES || total_bytes > COPIED_BYTES {
                return from.refuse(format!(
                    "{} has more than the {} KiB or {COPIED_ENTRIES} files that can be copied to the cluster; \
                     put it into the image or a named volume, or mount it on a node", root.display(), COPIED_BYTES >> 10));
            }
        }
        Ok(files)
    }

    /// The volume with these files in the Secret `name`, and the path within it.
    pub(super) fn copy(
        &mut self,
        draft: &mut Draft<'_>,
        from: &Node,
        name: &str,
        volume: &str,
        files: Files,
    ) -> Result<(Volume, String)> {
        self.warn_of_closed_files(draft, from, name, &files);
        let usual = files.values().next().map_or(PUBLIC.owner, |it| it.1.owner);
        if usual != PUBLIC.owner {
            set_owner(draft, volume, usual);
        }
        let (mut data, mut items) = (BTreeMap::new(), Vec::new());
        for (path, (bytes, FileAccess { owner, mode })) in files {
            self.find_bridge_in_file(from, &path, &bytes);
            // Below a subPath, programs see plain files and not the links of a Secret's volume.
            let (key, path) = match &*path {
                "" => (SINGLE.to_owned(), SINGLE.to_owned()),
                _ => (unique_label(&path), format!("{SINGLE}/{path}")),
            };
            if owner != usual {
                set_owner(draft, &format!("{volume}/{key}"), owner);
            }
            items.push(item(&key, &path, mode));
            data.insert(key, bytes);
        }
        let file = from.get("file").and_then(|it| it.text().ok());
        self.secret(draft, from, name, &data, file.map(Path::new))?;
        Ok((secret_volume(volume, name, items), SINGLE.to_owned()))
    }

    fn warn_of_closed_files(&mut self, draft: &Draft<'_>, from: &Node, name: &str, files: &Files) {
        let stored = self.target.stored.services.get(&draft.name);
        let was_public = stored.is_some_and(|it| it.public_copies.contains(name));
        let closed = files
            .values()
            .map(|it| it.1)
            .find(|it| it.mode & 0o004 == 0);
        if let Some(FileAccess {
            owner: (user, group),
            mode,
        }) = closed.filter(|_| was_public)
        {
            self.warn(from, format!("a file that all users in {} could read gets the owner {user}:{group} and the mode {mode:04o}; check that the service's user can read it", draft.key));
        }
    }

    pub(super) fn grants(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        for (section, word) in [("secrets", "secret"), ("configs", "config")] {
            for grant in draft.service.items(section) {
                let (key, target) = (grant.word("source")?, grant.word("target")?);
                let definition = self.used(section, key, grant)?;
                let own = unique_label(&format!("{word}{target}"));
                let volume = if let Some(name) = external(key, definition)? {
                    self.warn(
                        definition,
                        format!(
                            "the external {word} {key} needs: {command}",
                            command = suggest!(
                                "pontoon create secret generic {} -n {} --from-file={}=FILE",
                                name,
                                self.namespace,
                                SINGLE
                            )
                        ),
                    );
                    let FileAccess { owner, mode } = granted(grant, PUBLIC)?;
                    if owner != PUBLIC.owner {
                        set_owner(draft, &own, owner);
                    }
                    secret_volume(&own, &name, vec![item(SINGLE, SINGLE, mode)])
                } else {
                    let mut files = self.contents(definition)?;
                    for (_, access) in files.values_mut() {
                        *access = granted(grant, *access)?;
                    }
                    let name = format!("{}.{word}", label(key));
                    self.copy(draft, definition, &name, &own, files)?.0
                };
                draft.attach(volume, SINGLE, mount_at(target, true));
            }
        }
        Ok(())
    }

    fn contents(&self, definition: &Node) -> Result<Files> {
        if let Some(content) = definition.get("content") {
            return Ok(Files::from([(
                String::new(),
                (content.text()?.into(), PUBLIC),
            )]));
        }
        if let Some(name) = definition.get("environment") {
            return name.refuse(format!("the variable {} is not set", name.text()?));
        }
        let file = definition.need("file")?;
        let files = self.gather(file, Path::new(file.text()?))?;
        if files.is_empty() {
            return file.refuse(format!("{} does not exist", file.text()?));
        }
        Ok(files)
    }
}

fn secret_volume(name: &str, secret: &str, items: Vec<KeyToPath>) -> Volume {
    let source = SecretVolumeSource {
        secret_name: Some(secret.to_owned()),
        items: Some(items),
        ..Default::default()
    };
    Volume {
        secret: Some(source),
        ..volumes::volume(name)
    }
}

fn item(key: &str, path: &str, mode: u32) -> KeyToPath {
    KeyToPath {
        key: key.to_owned(),
        path: path.to_owned(),
        mode: Some(mode.cast_signed()),
    }
}

fn set_owner(draft: &mut Draft<'_>, files: &str, (user, group): (u32, u32)) {
    draft.annotate_with(FILE_OWNERS, &format!("{files}={user}:{group}"));
}

/// A file's own access, with the `uid`, `gid` and `mode` that a service asks for.
fn granted(grant: &Node, own: FileAccess) -> Result<FileAccess> {
    let id = |key: &str, own: u32| grant.get(key).map_or(Ok(own), Node::number::<u32>);
    Ok(FileAccess {
        owner: (id("uid", own.owner.0)?, id("gid", own.owner.1)?),
        mode: grant.get("mode").map_or(Ok(own.mode), octal_mode)?,
    })
}

fn octal_mode(node: &Node) -> Result<u32> {
    match u32::from_str_radix(node.text()?.trim_start_matches("0o"), 8) {
        Ok(mode @ ..=0o777) => Ok(mode),
        _ => node.refuse("mode is an octal number such as 0440"),
    }
}
