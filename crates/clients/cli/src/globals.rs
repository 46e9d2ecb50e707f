//! The flags that every verb takes, and what the binary brings.

pub mod impersonation;

use jiff::Timestamp;
use pontoon_types::internal::suggest;
use std::path::PathBuf;
use std::time::Duration;

/// Flags that say which cluster, and where in it.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub struct Globals {
    /// The kubeconfig file.
    #[arg(long, global = true, value_name = "FILE", help_heading = "Cluster")]
    pub kubeconfig: Option<PathBuf>,
    /// The context of the kubeconfig.
    #[arg(long, global = true, value_name = "NAME", help_heading = "Cluster")]
    pub context: Option<String>,
    /// The namespace.
    #[arg(
        short,
        long,
        global = true,
        value_name = "NAME",
        help_heading = "Cluster"
    )]
    pub namespace: Option<String>,
    /// How long to wait for the answer to one request (0 for no limit).
    #[arg(long, global = true, value_name = "DURATION", value_parser = duration, help_heading = "Cluster")]
    pub request_timeout: Option<Duration>,
}

impl Globals {
    pub(crate) const NONE: Self = Self {
        kubeconfig: None,
        context: None,
        namespace: None,
        request_timeout: None,
    };

    /// `pontoon` with the flags that chose the cluster.
    pub(crate) fn program(&self) -> pontoon_types::internal::Command {
        let mut program = suggest!("pontoon");
        if let Some(file) = &self.kubeconfig {
            program = suggest!(program => "--kubeconfig={}", file.display());
        }
        if let Some(context) = &self.context {
            program = suggest!(program => "--context={}", context);
        }
        program
    }
}

/// What the binary knows and a verb needs.
#[derive(Debug, Clone, Copy)]
pub struct Surroundings {
    /// The clock.
    pub now: fn() -> Timestamp,
    /// The whole command line, for completion.
    pub command: fn() -> clap::Command,
    /// This binary's version, such as `0.3.0+1a2b3c4d`.
    pub version: &'static str,
    /// An environment variable's value, unless it is unset or empty.
    pub variable: fn(&str) -> Option<String>,
}

/// Reads a duration such as `500ms`, `1m30s` or `2d`; a bare number is seconds.
///
/// # Errors
/// Says what is accepted.
pub fn duration(text: &str) -> Result<Duration, String> {
    pontoon_operations::internal::parse_duration(text).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::duration;
    use std::time::Duration;

    proptest::proptest! {
        #[test]
        fn any_text_is_a_duration_or_not(text in r"[0-9.hms-]{0,30}|\PC{0,20}") {
            let _ = duration(&text);
        }
    }

    #[test]
    fn every_flag_for_a_duration_takes_the_same_forms() {
        let (mut commands, mut flags) = (vec![crate::harness::command()], 0);
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            for flag in command.get_arguments() {
                if flag.get_value_names().is_none_or(|it| it[0] != "DURATION") {
                    continue;
                }
                flags += 1;
                let value = clap::Arg::new("value").value_parser(flag.get_value_parser().clone());
                for text in ["129600", "36h", "1d12h", "1.5d", "P1DT12H"] {
                    let alone = clap::Command::new("flag").arg(&value);
                    let read = alone.try_get_matches_from(["flag", text]).ok();
                    let read = read.and_then(|mut it| it.remove_one("value"));
                    assert_eq!(
                        read,
                        Some(Duration::from_hours(36)),
                        "{command} {}",
                        flag.get_id()
                    );
                }
            }
        }
        assert!(flags > 10, "{flags}");
    }

    #[test]
    fn durations_read_as_go_writes_them() {
        assert_eq!(duration("30"), Ok(Duration::from_secs(30)));
        assert_eq!(duration("1m30s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("1.5h"), Ok(Duration::from_secs(5400)));
        assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
        for wrong in [
            "",
            "s",
            "3x",
            "-1s",
            "1m30",
            "99999999999999999999h",
            "1e5s",
            "14:30:00",
            "é",
        ] {
            assert!(duration(wrong).is_err(), "{wrong:?}");
        }
    }
}
