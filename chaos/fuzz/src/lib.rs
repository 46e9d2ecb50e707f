//! Fuzz targets for the parsers that read foreign bytes. `make fuzz` runs them with libFuzzer.
//!
//! To add a parser, write a check that panics when a property breaks, and a function that gives valid
//! inputs. List both in [`TARGETS`]. An input that has found a fault becomes a test beside the parser.
// It includes a file of the API server, whose tests need that crate.
#![cfg(not(test))]

mod bodies;
mod cel;
pub mod mutate;
mod packets;
mod routes;
mod schemas;
mod tokens;

/// One parser.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Target {
    /// Its name in `make fuzz`.
    pub name: &'static str,
    /// Whether the parser accepts the input.
    pub check: fn(&[u8]) -> bool,
    /// Inputs to begin with. Most are valid.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All parsers.
pub const TARGETS: &[Target] = &[
    target("body", bodies::body, bodies::body_seeds),
    target("yaml", bodies::yaml, bodies::yaml_seeds),
    target("protobuf", bodies::protobuf, bodies::protobuf_seeds),
    target("patch", bodies::patch, bodies::patch_seeds),
    target("query", bodies::query, bodies::query_seeds),
    target("spdy", packets::spdy, packets::spdy_seeds),
    target("cel", cel::check, cel::seeds),
    target("schema", schemas::check, schemas::seeds),
    target("token", tokens::check, tokens::seeds),
    target("gateway", packets::gateway, packets::gateway_seeds),
    target("routes", routes::check, routes::seeds),
    target("neighbour", packets::neighbour, packets::neighbour_seeds),
];

const fn target(
    name: &'static str,
    check: fn(&[u8]) -> bool,
    seeds: fn() -> Vec<Vec<u8>>,
) -> Target {
    Target { name, check, seeds }
}

/// A file of the repository.
fn source(path: &str) -> String {
    let path = format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn unhex(digits: &str) -> Vec<u8> {
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).expect("two digits");
    (0..digits.len()).step_by(2).map(byte).collect()
}

fn texts(all: impl IntoIterator<Item = impl ToString>) -> Vec<Vec<u8>> {
    all.into_iter().map(|it| it.to_string().into()).collect()
}
