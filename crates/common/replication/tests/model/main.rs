//! Checks the crate's functions under a model of their drivers, disks and network.
//!
//! `PONTOON_MODEL_DEPTH=N` gives each exhaustive scenario N more power cuts, and runs 10^N times
//! as many seeds. Use `--profile sim` with it. `--nocapture` shows the numbers of states.
//!
//! Not in the model: sizes, what follows `force`, two writes to one block or in flight on one primary, a fourth
//! machine, a second rollback or restore, and a rollback together with a restore.

mod control;
mod exhaustive;
mod faults;
mod properties;
mod scripts;
mod shared;
mod simulation;
mod term;
mod world;

fn depth() -> u8 {
    let depth = std::env::var("PONTOON_MODEL_DEPTH");
    depth.map_or(0, |it| it.parse().expect("PONTOON_MODEL_DEPTH is a number"))
}
