//! The readers of layers, archives, manifests and `hosts.toml` get valid inputs with random damage.
//!
//! The seed is fixed. `PROPTEST_RNG_SEED` chooses another one, and `make fuzz-images` searches further.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed, TestRunner};
use std::cell::Cell;
use std::fs;
use std::process::Command;

mod archives;
mod checks;

const CASES: u32 = 400;

/// Bytes that mean something to one of the readers.
const TOKENS: &[&[u8]] = &[
    b"../",
    b"/",
    b".wh.",
    b"\0",
    b"\n",
    b"\"",
    b"[",
    b"{",
    b"-",
    b",",
    b"0",
    b"1",
    b"2",
    b"5",
    b"S",
    b"x",
    b"L",
    b"77777777777",
    b"99999999999999999999",
    b"\x80\xff\xff\xff",
    b"\xff\xff\xff\xff",
];

fn seeds(reader: &str) -> Vec<Vec<u8>> {
    let place = tempfile::tempdir().expect("a directory");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/readers/seeds.sh");
    let status = Command::new(script).arg(place.path()).status();
    assert!(status.expect("bash and GNU tar").success());
    let files = fs::read_dir(place.path().join(reader))
        .expect("seeds")
        .flatten();
    let mut seeds: Vec<Vec<u8>> = files
        .map(|it| fs::read(it.path()).expect("a seed"))
        .collect();
    seeds.sort();
    seeds
}

/// Overwrites, inserts or cuts off at a byte that is not padding.
fn damage(input: &mut Vec<u8>, (how, place, bytes): (u8, Index, Vec<u8>)) {
    let used: Vec<usize> = (0..input.len()).filter(|at| input[*at] != 0).collect();
    let start = if used.is_empty() {
        0
    } else {
        *place.get(&used)
    };
    let end = match how {
        0 => input.len(),
        1 => start,
        _ => input.len().min(start + bytes.len()),
    };
    input.splice(start..end, bytes);
}

fn holds_for_damaged_seeds(reader: &str, check: fn(&[u8]) -> bool) {
    let seeds = seeds(reader);
    assert!(seeds.iter().all(|seed| check(seed)), "a seed is refused");
    let mut config = Config::with_cases(CASES);
    config.failure_persistence = None;
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
    }
    let token = select(TOKENS).prop_map(<[u8]>::to_vec);
    let bytes = prop_oneof![token, prop::collection::vec(any::<u8>(), 1..3)];
    let changes = prop::collection::vec((0..10_u8, any::<Index>(), bytes), 1..4);
    let accepted = Cell::new(0);
    let result = TestRunner::new(config).run(&(0..seeds.len(), changes), |(seed, changes)| {
        let mut input = seeds[seed].clone();
        changes
            .into_iter()
            .for_each(|change| damage(&mut input, change));
        accepted.set(accepted.get() + u32::from(check(&input)));
        Ok(())
    });
    result.expect("no fault");
    assert!(
        (1..CASES).contains(&accepted.get()),
        "{accepted:?} accepted"
    );
}

#[test]
fn a_damaged_layer_stays_in_its_directory_and_leaves_nothing_half() {
    holds_for_damaged_seeds("layer", checks::layer);
}

#[test]
fn a_damaged_archive_gives_whole_images_or_none() {
    holds_for_damaged_seeds("archive", checks::archive);
}

#[test]
fn a_damaged_manifest_gives_a_usable_image_or_an_error() {
    holds_for_damaged_seeds("manifest", checks::manifest);
}

#[test]
fn a_damaged_hosts_file_gives_usable_endpoints_or_an_error() {
    holds_for_damaged_seeds("hosts", checks::hosts);
}
