//! The fuzz targets reach their parsers: each accepts some inputs and refuses others.

use pontoon_fuzz::{TARGETS, mutate};

#[test]
fn each_target_accepts_seeds_and_refuses_some_damaged_ones() {
    for target in TARGETS {
        let seeds = (target.seeds)();
        let accepted = seeds.iter().filter(|seed| (target.check)(seed)).count();
        let all = seeds.len();
        assert!(accepted * 3 > all, "{}: {accepted} of {all}", target.name);
        let damaged = (0..100).zip(seeds.iter().cycle()).map(|(number, seed)| {
            mutate::json(seed, number, |text| format!("{text}*"))
                .unwrap_or_else(|| [&seed[..seed.len() * number as usize / 100], b"\xff"].concat())
        });
        let refused = damaged.filter(|input| !(target.check)(input)).count();
        assert!(refused > 0, "{} accepts everything", target.name);
    }
}
