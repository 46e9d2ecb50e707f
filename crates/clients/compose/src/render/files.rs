//! Files that travel in Secrets: `secrets`, `configs`, and copies of bind mounts. None goes into a
//! ConfigMap, because configuration often holds passwords.

use super::{Draft, Renderer, external, keys::unenforced};
use crate::Entry;
use crate::limits::{COPIED_BYTES, COPIED_ENTRIES};
use crate::node::{Node, Result};
use crate::units::{digest, label, unique_label};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use std::{collections::BTreeMap, path::Path};

/// Contents and modes by their paths below a mount. A single file has the empty path.
type Files = BTreeMap<String, (Vec<u8>, u32)>;

/// The key of a single file.
const SINGLE: &str = "content";

impl Renderer<'_> {
    pub(super) fn secret(
        &mut self,
        draft: &mut Draft<'_>,
        from: &Node,
        name: &str,
        data: &BTreeMap<String, Vec<u8>>,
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
                    files.insert(
                        path.strip_prefix(root)
                            .unwrap_or(&path)
                            .display()
                            .to_string(),
                        (bytes, mode),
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

    /// The volume with these files, and the path within it.
    pub(super) fn copy(
        &mut self,
        draft: &mut Draft<'_>,
        from: &Node,
        name: &str,
        files: Files,
    ) -> Result<(Value, String)> {
        let (mut data, mut items) = (BTreeMap::new(), Vec::new());
        for (path, (bytes, mode)) in files {
            // Below a subPath, programs see plain files and not the links of a Secret's volume.
            let (key, path) = match &*path {
                "" => (SINGLE.to_owned(), SINGLE.to_owned()),
                _ => (unique_label(&path), format!("{SINGLE}/{path}")),
            };
            items.push(json!({"key": key, "path": path, "mode": mode}));
            data.insert(key, bytes);
        }
        self.secret(draft, from, name, &data)?;
        Ok((
            json!({"name": name, "secret": {"secretName": name, "items": items}}),
            SINGLE.to_owned(),
        ))
    }

    pub(super) fn grants(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        for (section, word) in [("secrets", "secret"), ("configs", "config")] {
            for grant in draft.service.items(section) {
                let (key, target) = (grant.word("source")?, grant.word("target")?);
                let (definition, mode) = (self.used(section, key, grant)?, mode(grant)?);
                let mut volume = if let Some(name) = external(key, definition)? {
                    self.warn(definition, format!("the external {word} {key} needs: pontoon create secret generic {name} -n {} --from-file={SINGLE}=FILE", self.namespace));
                    let item =
                        json!({"key": SINGLE, "path": SINGLE, "mode": mode.unwrap_or(0o444)});
                    json!({"secret": {"secretName": name, "items": [item]}})
                } else {
                    let mut files = self.contents(definition)?;
                    files
                        .values_mut()
                        .for_each(|it| it.1 = mode.unwrap_or(it.1));
                    self.copy(draft, definition, &format!("{}.{word}", label(key)), files)?
                        .0
                };
                volume["name"] = json!(unique_label(&format!("{word}{target}")));
                draft.attach(
                    volume,
                    SINGLE,
                    json!({"mountPath": target, "readOnly": true}),
                );
            }
        }
        Ok(())
    }

    fn contents(&self, definition: &Node) -> Result<Files> {
        if let Some(content) = definition.get("content") {
            return Ok(Files::from([(
                String::new(),
                (content.text()?.into(), 0o444),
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

fn mode(grant: &Node) -> Result<Option<u32>> {
    let Some(node) = grant.get("mode") else {
        return Ok(None);
    };
    let has_owner = ["uid", "gid"]
        .iter()
        .any(|it| !matches!(grant.word(it), Ok("" | "0")));
    match u32::from_str_radix(node.text()?.trim_start_matches("0o"), 8) {
        Ok(mode) if has_owner && mode & 0o004 == 0 => {
            unenforced(node, "a mode for an owner other than root")
        }
        Ok(mode @ ..=0o777) => Ok(Some(mode)),
        _ => node.refuse("mode is an octal number such as 0440"),
    }
}
