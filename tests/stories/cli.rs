//! Command lines that the administrator runs against a cluster. A line is split at its spaces.

use crate::expect::{assert_has, until_equals, until_has, until_holds, until_succeeds};
use pontoon_tests::{Cluster, Lan, Output, Servers, binary, client_program};
use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Runs the lines with kubectl in place of `pontoon`.
pub(crate) struct Kubectl<'a, C>(pub(crate) &'a C);

/// Runs the lines with the kubeconfig of this server. [`Servers`] itself uses that of server 1.
pub(crate) struct Via<'a>(pub(crate) &'a Servers, pub(crate) u8);

/// A cluster that takes command lines.
pub(crate) trait Cli {
    /// Runs a program to its end, with the administrator's kubeconfig.
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output;

    /// The program that runs the lines.
    fn client(&self) -> PathBuf {
        binary()
    }

    /// Runs a line with `input` as its standard input.
    #[must_use]
    fn feed(&self, line: &str, input: &str) -> Output {
        self.execute(&self.client(), line, input)
    }

    #[must_use]
    fn ask(&self, line: &str) -> Output {
        self.feed(line, "")
    }

    /// Runs a line that must succeed, and gives its standard output.
    #[track_caller]
    fn must(&self, line: &str) -> String {
        self.ask(line).ok()
    }

    /// Applies a manifest, which must succeed.
    #[track_caller]
    fn submit(&self, manifest: impl Display) -> String {
        self.feed("apply -f -", &manifest.to_string()).ok()
    }

    /// Asserts that a line succeeds, with `part` in its standard output.
    #[track_caller]
    fn prints(&self, line: &str, part: &str) {
        assert_has(&self.must(line), part);
    }

    /// Asserts that a line fails, with `part` in its standard error.
    #[track_caller]
    fn refuses(&self, line: &str, part: &str) {
        assert_has(&self.ask(line).failed(), part);
    }

    /// Repeats a line until either of its outputs has `part`.
    #[track_caller]
    fn until(&self, line: &str, part: &str) {
        until_has(part, || both_outputs(&self.ask(line)));
    }

    /// Repeats a line until its standard output has `part`, and gives that output.
    #[track_caller]
    fn until_prints(&self, line: &str, part: &str) -> String {
        until_holds(part, || self.ask(line), |it| it.stdout.contains(part)).stdout
    }

    /// Repeats a line until it succeeds, and gives its standard output.
    #[track_caller]
    fn until_ok(&self, line: &str) -> String {
        until_succeeds(line, || self.ask(line))
    }

    /// Fills a JSONPath template from an object.
    #[track_caller]
    fn field(&self, object: &str, template: &str) -> String {
        self.must(&format!("get {object} -o=jsonpath={template}"))
    }

    /// Waits for a value of [`Cli::field`]. The object must exist all the time.
    #[track_caller]
    fn until_field(&self, object: &str, template: &str, wanted: &str) {
        let look = || self.field(object, template).trim().to_owned();
        until_equals(&format!("{template} of {object}"), wanted, look);
    }
}

impl Cli for Cluster {
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output {
        self.call(program, line.split(' '), input)
    }
}

impl Cli for Via<'_> {
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output {
        self.0.call(self.1, program, line.split(' '), input)
    }
}

impl Cli for Servers {
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output {
        Via(self, 1).execute(program, line, input)
    }
}

/// The first server that runs is asked.
impl Cli for Lan {
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output {
        Via(&self.servers, self.servers.running()[0]).execute(program, line, input)
    }
}

impl<C: Cli> Cli for Kubectl<'_, C> {
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output {
        self.0.execute(program, line, input)
    }

    fn client(&self) -> PathBuf {
        client_program("kubectl")
    }
}

/// Standard output, and then standard error.
pub(crate) fn both_outputs(output: &Output) -> String {
    format!("{}{}", output.stdout, output.stderr)
}
