use super::{Machine, digest_of, install, program, stage};
use crate::failure::Failure;
use crate::format::architecture;
use crate::testing::Publisher;
use nix::sys::stat::Mode;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;
use std::time::Duration;

impl Machine {
    /// Why staging fails. It must change nothing.
    fn refusal(&mut self, release: &[u8], digest: &str) -> Failure {
        self.upload(release);
        let failure = self.order(stage(digest)).unwrap_err();
        assert_eq!(self.order(install(digest)), Err(Failure::NotStaged));
        assert!(self.has("1.0.0") && self.is_clean() && self.log().is_empty());
        failure
    }

    fn refusal_of(&mut self, architecture: &str, version: &str, program: &[u8]) -> Failure {
        let release = self.publisher.release_for(architecture, version, program);
        self.refusal(&release, &digest_of(&release))
    }
}

#[test]
fn a_truncated_changed_or_wrongly_signed_release_is_refused() {
    let mut machine = Machine::new();
    let good = machine.publisher.release("1.1.0", &program("1.1.0"));
    let foreign = Publisher::generate().release("1.1.0", &program("1.1.0"));
    let mut refusal = |release: &[u8]| machine.refusal(release, &digest_of(&good));
    let changed = |index: usize| {
        let mut release = good.clone();
        release[index] ^= 2;
        release
    };
    assert_eq!(refusal(&[]), Failure::NotARelease);
    assert_eq!(refusal(&good[..200]), Failure::NotARelease);
    assert!(matches!(refusal(&good[..1000]), Failure::Truncated { .. }));
    assert_eq!(refusal(&changed(1000)), Failure::Damaged);
    assert_eq!(refusal(&good.repeat(2)), Failure::Damaged);
    assert!(matches!(refusal(&foreign), Failure::WrongSignature { .. }));
    let version = good.windows(5).position(|it| it == b"1.1.0").unwrap();
    assert!(matches!(
        refusal(&changed(version)),
        Failure::WrongSignature { .. }
    ));
    assert_eq!(machine.refusal(&good, "another"), Failure::NotDelivered);
}

#[test]
fn an_older_release_or_one_for_another_architecture_is_refused() {
    let mut machine = Machine::new();
    for version in ["0.10.0", "1.0.0-rc.1"] {
        let failure = machine.refusal_of(architecture(), version, &program(version));
        assert!(matches!(failure, Failure::Older { .. }));
    }
    let failure = machine.refusal_of("s390x", "1.1.0", &program("1.1.0"));
    assert!(matches!(failure, Failure::WrongArchitecture { .. }));
}

#[test]
fn a_program_must_report_the_stated_version_but_not_its_build() {
    let mut machine = Machine::new();
    for version in ["0.9.0", "1.1.0-rc.1", "1.2.0"] {
        let failure = machine.refusal_of(architecture(), "1.1.0", &program(version));
        assert!(matches!(failure, Failure::WrongVersion { .. }), "{failure}");
    }
    let failure = machine.refusal_of(architecture(), "1.1.0", &program(""));
    assert!(matches!(failure, Failure::CheckFailed { .. }));
    let release = machine.publisher.release("1.1.0+b", &program("1.1.0"));
    machine.upload(&release);
    machine.order(stage(&digest_of(&release))).unwrap();
}

#[test]
fn a_program_that_crashes_hangs_or_rejects_the_settings_restarts_nothing() {
    let mut machine = Machine::new();
    let failure = machine.refusal_of(architecture(), "1.1.0", b"#!/bin/sh\nkill -KILL $$");
    assert!(matches!(failure, Failure::CheckFailed { .. }));
    let strict = b"#!/bin/sh\necho unknown setting >&2; [ $1 != config ]";
    let failure = machine.refusal_of(architecture(), "1.1.0", strict);
    assert!(failure.to_string().contains("unknown setting"), "{failure}");
    machine.updater.settings.check_timeout = Duration::from_secs(1);
    let failure = machine.refusal_of(architecture(), "1.1.0", b"#!/bin/sh\nyes");
    assert_eq!(failure, Failure::CheckTimedOut { seconds: 1 });
}

#[test]
fn a_machine_without_a_protected_key_refuses_and_says_so() {
    let mut machine = Machine::new();
    let key = machine.path("keys/test.pub");
    fs::set_permissions(&key, Permissions::from_mode(0o664)).unwrap();
    let failure = machine.refusal_of(architecture(), "1.1.0", &program("1.1.0"));
    assert!(matches!(failure, Failure::UnsafePath { .. }));
    fs::remove_file(&key).unwrap();
    let failure = machine.refusal_of(architecture(), "1.1.0", &program("1.1.0"));
    assert!(matches!(failure, Failure::NoKey { .. }));
    assert_eq!(machine.status().obstacle, Some(failure));
}

#[test]
fn links_fifos_and_later_changes_in_the_inbox_have_no_effect() {
    let mut machine = Machine::new();
    let (delivered, outside) = (
        machine.path("updater/inbox/release"),
        machine.path("outside"),
    );
    let digest = machine.deliver("1.1.0");
    fs::rename(&delivered, &outside).unwrap();
    symlink(&outside, &delivered).unwrap();
    assert_eq!(machine.order(stage(&digest)), Err(Failure::NotDelivered));

    fs::hard_link(&outside, &delivered).unwrap();
    machine.order(stage(&digest)).unwrap();
    fs::write(&outside, "changed").unwrap();
    machine.deliver("1.2.0");
    machine.order(install(&digest)).unwrap();
    assert!(machine.has("1.1.0"));

    let order = machine.path("updater/inbox/order.json");
    fs::remove_file(&order).unwrap();
    nix::unistd::mkfifo(&order, Mode::S_IRWXU).unwrap();
    machine.wait(60);
    assert!(machine.has("1.0.0"));
}

#[test]
fn what_the_release_script_signs_with_minisign_is_installed() {
    const SCRIPT: &str = r#"
        umask 022
        mkdir -p deb/DEBIAN deb/usr/bin dist
        install new deb/usr/bin/pontoon
        printf 'Package: pontoon\nVersion: 1.1.0\nArchitecture: %s\nPontoon-Build: 1.1.0+b\n' $1 >deb/DEBIAN/control
        dpkg-deb --build deb dist/pontoon_1.1.0_$1.deb
        tar -czf dist/pontoon_1.1.0_linux_$1.tar.gz -C deb/usr .
        minisign -G -W -p keys/real.pub -s secret
        "$0" secret dist/*.deb
        mv dist/*.release signed"#;
    let mut machine = Machine::new();
    fs::write(machine.path("new"), program("1.1.0+b")).unwrap();
    let sign = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../deploy/release/sign.sh"
    );
    let output = Command::new("sh")
        .args(["-ec", SCRIPT, sign, architecture()])
        .current_dir(&machine.root)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "it needs minisign; run deploy/packages.sh: {output:?}"
    );
    let release = fs::read(machine.path("signed")).unwrap();
    machine.upload(&release);
    machine.order(stage(&digest_of(&release))).unwrap();
    machine.order(install(&digest_of(&release))).unwrap();
    assert!(machine.has("1.1.0+b"));
}
