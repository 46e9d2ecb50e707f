//! The switch for `image: host`, which `pontoon agent` and `pontoon dev` both have.

use clap::{Arg, ArgMatches};

const NAME: &str = "host-image";

/// The flag.
pub(crate) fn argument() -> Arg {
    Arg::new(NAME)
        .long(NAME)
        .value_name("on|off")
        .help("Whether this node runs pods with image: host, which have the agent's rights. off also ends those that run")
        .value_parser(["on", "off"])
        .hide_possible_values(true)
        .default_value("on")
        .env("PONTOON_HOST_IMAGE")
}

/// Reads the flag.
pub(crate) fn is_off(matches: &ArgMatches) -> bool {
    matches
        .get_one::<String>(NAME)
        .is_some_and(|value| value == "off")
}
