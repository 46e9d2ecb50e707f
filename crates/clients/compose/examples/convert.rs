//! `convert FILE...` prints a project's model, objects, warnings and refusal as JSON, for
//! tests/compose/compare.py. `LOCAL_NODE` or `ONLY_NODE` names the node.

use pontoon_compose::{Choices, Entry, Machine, Target, load, render};
use serde_json::json;
use std::{collections::BTreeSet, env, fs, io, path::Path};

struct Disk;

impl Machine for Disk {
    fn variable(&self, name: &str) -> Option<String> {
        env::var(name).ok()
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        Entry::of(fs::metadata(path))
    }

    fn names(&self, path: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(path)?
            .map(|it| Ok(it?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn bytes(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn text(&self, path: &Path) -> io::Result<String> {
        Ok(fs::read_to_string(path)?
            .trim_start_matches('\u{feff}')
            .to_owned())
    }
}

fn main() -> io::Result<()> {
    let files = env::args()
        .skip(1)
        .map(|it| Disk.text(Path::new(&it)).map(|text| (it, text)));
    let files: Vec<_> = files.collect::<io::Result<_>>()?;
    let (mut out, mut warnings, mut target) = (json!({}), BTreeSet::new(), Target::default());
    target.local_node = Disk.variable("LOCAL_NODE");
    target.only_node = Disk.variable("ONLY_NODE");
    let model = load(
        &Disk,
        &env::current_dir()?,
        &files,
        &Choices::default(),
        &mut warnings,
    );
    let manifests = model.and_then(|model| {
        out["model"] = model.json();
        render(&Disk, &model, &target, &mut warnings)
    });
    match manifests {
        Ok(it) => out["objects"] = it.objects.into_iter().map(|it| it.0).collect(),
        Err(refusal) => out["refusal"] = json!(refusal.to_string()),
    }
    out["warnings"] = warnings.iter().map(ToString::to_string).collect();
    println!("{out}");
    Ok(())
}
