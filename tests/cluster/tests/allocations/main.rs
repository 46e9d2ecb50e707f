//! Bounds the allocations of a server's most frequent operations, in a small and in a large store.
//!
//! It counts everything from HTTP/2 to the log, the state and the feed. It leaves out TLS, other
//! members, controllers, and the heap of C libraries (RocksDB and Zstandard). It is a program of its
//! own, because the counter replaces the allocator.
//!
//! To add an operation, measure it in `operations.rs`, and copy its line from the output to `BUDGETS`.
#![allow(clippy::unwrap_used, missing_docs)]

mod client;
mod fixtures;
mod inline_log;
mod meter;
mod operations;
mod server;

use meter::{Cost, UNITS};

/// Objects in the small and in the large store.
const SIZES: [usize; 2] = [1_000, 100_000];

/// Allocations and bytes of one operation, for each of the sizes.
#[rustfmt::skip]
#[allow(clippy::unreadable_literal, reason = "the test prints these lines")]
const BUDGETS: &[(&str, [Cost; 2])] = &[
    ("REST: create a ConfigMap", [[348, 73827], [352, 76386]]),
    ("REST: create a ConfigMap with a token", [[393, 80315], [398, 82845]]),
    ("REST: create a Pod", [[703, 130634], [720, 136732]]),
    ("gRPC: create a ConfigMap", [[351, 74032], [356, 76585]]),
    ("gRPC: create a Pod", [[708, 133837], [724, 139832]]),
    ("gRPC: create a ConfigMap in an Exchange", [[326, 62421], [330, 64976]]),
    ("REST: patch a Pod's status", [[1456, 221467], [1470, 225926]]),
    ("agent: report a Pod's status", [[384, 92405], [398, 96425]]),
    ("REST: get a Pod", [[59, 18589], [59, 18595]]),
    ("REST: get a Pod with a token", [[82, 22876], [82, 22876]]),
    ("gRPC: get a Pod", [[70, 23328], [70, 23328]]),
    ("REST: send an event to all watchers", [[35, 6427], [35, 6429]]),
    ("gRPC: send an event to all watchers", [[81, 6495], [81, 6518]]),
];

/// A proposed budget, as a share of the measured cost. `select!` and hash tables are random, so two
/// runs can differ a little.
const PROPOSED_PERCENT: u64 = 110;

/// A cost below this share of its budget needs a lower budget, so that the gain is kept.
const FLOOR_PERCENT: u64 = 70;

/// The cost in the large store, as a share of that in the small one. Its trees are deeper, and each
/// write of a pod packs an older pod.
const GROWTH_PERCENT: u64 = 150;

#[test]
fn allocations_stay_within_their_budgets_and_hardly_grow_with_the_store() {
    let [small, large] = SIZES.map(operations::measure);
    let rows: Vec<_> = std::iter::zip(small, large)
        .map(|((name, small), (_, large))| (name, [small, large]))
        .collect();
    println!("Measured {UNITS:?} with {SIZES:?} objects:");
    for (name, costs) in &rows {
        println!("    {name:42}{costs:?}");
    }
    println!("Proposed BUDGETS:");
    for (name, costs) in &rows {
        let budgets = costs.map(|cost| cost.map(|it| (it * PROPOSED_PERCENT).div_ceil(100)));
        println!("    ({name:?}, {budgets:?}),");
    }

    assert_eq!(rows.len(), BUDGETS.len(), "each operation has one budget");
    let mut failures: Vec<String> = Vec::new();
    for ((name, costs), (budgeted, budgets)) in rows.iter().zip(BUDGETS) {
        assert_eq!(name, budgeted);
        for (index, unit) in UNITS.iter().enumerate() {
            let found = violations(costs.map(|it| it[index]), budgets.map(|it| it[index]));
            failures.extend(found.iter().map(|text| format!("{name}, {unit}: {text}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Checks the figures of one operation in one unit, for each of the sizes.
fn violations(measured: [u64; 2], budgets: [u64; 2]) -> Vec<String> {
    let mut found = Vec::new();
    for ((size, cost), budget) in SIZES.into_iter().zip(measured).zip(budgets) {
        let figure = format!("{cost} with {size} objects");
        if cost > budget {
            found.push(format!("{figure} exceeds the budget of {budget}"));
        } else if cost * 100 < budget * FLOOR_PERCENT {
            found.push(format!("{figure} is far below {budget}: lower the budget"));
        }
    }
    let [small, large] = measured;
    if large * 100 > small * GROWTH_PERCENT {
        found.push(format!("grows with the store from {small} to {large}"));
    }
    found
}
