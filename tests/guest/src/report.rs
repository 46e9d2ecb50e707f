//! Judges what `init.sh` and the test program wrote. Only a line that is there counts, so a guest
//! that says nothing fails.

/// The lines of `init.sh` after a good run.
const REQUIRED: [&str; 4] = [
    "control groups: cgroup2 at /sys/fs/cgroup;",
    "AppArmor: Y",
    "exit code: 0",
    "groups left: []",
];

/// Every line that a good run of these cases has and this report lacks.
pub fn faults(report: &str, cases: &[&str]) -> Vec<String> {
    let passed = cases.iter().map(|case| format!("test {case} ... ok"));
    let required = REQUIRED.map(str::to_owned).into_iter().chain(passed);
    required
        .filter(|wanted| !report.lines().any(|line| line == wanted))
        .map(|wanted| format!("the guest did not report `{wanted}`"))
        .collect()
}

/// How many cases have begun. The test program names a case before it runs it.
pub fn cases_begun(report: &str) -> usize {
    let lines = report.lines();
    lines.filter(|line| line.starts_with("test ")).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "control groups: cgroup2 at /sys/fs/cgroup;\nAppArmor: Y\n\
                        test a ... ok\ntest b ... ok\nexit code: 0\ngroups left: []\n";

    #[test]
    fn a_silent_guest_fails() {
        assert_eq!(faults("", &["a", "b"]).len(), REQUIRED.len() + 2);
    }

    #[test]
    fn each_departure_from_a_good_run_is_a_fault() {
        assert_eq!(faults(GOOD, &["a", "b"]), [""; 0]);
        for (good, bad) in [
            ("cgroup;", "cgroup;cgroup at /sys/fs/cgroup/cpu;"),
            ("AppArmor: Y", "AppArmor: N"),
            ("b ... ok", "b ... FAILED"),
            ("b ... ok", "b ... ignored"),
            ("test b ... ok\n", ""),
            ("code: 0", "code: 101"),
            ("[]", "[/sys/fs/cgroup/pod]"),
        ] {
            let report = GOOD.replace(good, bad);
            assert_eq!(faults(&report, &["a", "b"]).len(), 1, "{report}");
        }
    }
}
