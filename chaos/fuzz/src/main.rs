//! Runs the target that `PARSER` names. It first writes the target's seeds into `CORPUS`.
#![no_main]

use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use pontoon_fuzz::{TARGETS, Target, mutate};
use std::path::PathBuf;
use std::sync::LazyLock;

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let name = std::env::var("PARSER").unwrap_or_default();
    let Some(target) = TARGETS.iter().find(|target| target.name == name) else {
        let names: Vec<_> = TARGETS.iter().map(|target| target.name).collect();
        eprintln!("PARSER must be one of: {}", names.join(" "));
        std::process::exit(2);
    };
    *target
});

fn write_seeds() -> std::io::Result<()> {
    let seeds = (TARGET.seeds)();
    let Some(corpus) = std::env::var_os("CORPUS").map(PathBuf::from) else {
        return Ok(());
    };
    std::fs::create_dir_all(&corpus)?;
    (seeds.iter().enumerate())
        .try_for_each(|(number, seed)| std::fs::write(corpus.join(format!("seed-{number}")), seed))
}

fuzz_target!(
    init: write_seeds().expect("the corpus is a directory that can be written"),
    |input: &[u8]| {
        (TARGET.check)(input);
    }
);

fuzz_mutator!(|data: &mut [u8], size: usize, most: usize, seed: u32| {
    let text = |text: &str| {
        let mut bytes = text.as_bytes().to_vec();
        bytes.resize(text.len() + 64, 0);
        let length = fuzzer_mutate(&mut bytes, text.len(), text.len() + 64);
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    };
    let changed = (!seed.is_multiple_of(4)).then(|| mutate::json(&data[..size], seed, text));
    match changed.flatten().filter(|json| json.len() <= most) {
        Some(json) => {
            data[..json.len()].copy_from_slice(&json);
            json.len()
        }
        None => fuzzer_mutate(data, size, most),
    }
});
