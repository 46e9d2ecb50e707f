//! Profiles of seccomp and AppArmor hold, or the container waits.

use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use super::attempts::{Attempts, beside};
use super::case::{Case, Subject};
use super::images::has_images;
use crate::{AppArmor, ContainerState, ContainerStatus, Protection, RuntimeError, Seccomp};

/// No process has these numbers, which lie above the kernel's `PID_MAX_LIMIT`.
const KILLS: &str = "kill -0 5000001; kill -0 5000002; kill -CONT 5000001; true";

const LABEL: &str = "cat /proc/self/attr/current";

/// Whether programs are real ones: those of an image, or of the node.
async fn runs_programs<S: Subject>(case: &Case<S>) -> bool {
    case.subject.image() == "host" || has_images(case).await
}

/// Writes a profile that refuses only the first of [`KILLS`]. Both arguments must match
/// (CVE-2017-18367).
fn write_seccomp(path: &Path) {
    let args = [
        json!({"index": 0, "value": 5_000_001, "op": "SCMP_CMP_EQ"}),
        // The default profile keeps `clone` from making namespaces with this operator.
        json!({"index": 1, "value": 0xff, "valueTwo": 0, "op": "SCMP_CMP_MASKED_EQ"}),
    ];
    let rule = json!({"names": ["kill"], "action": "SCMP_ACT_ERRNO", "args": args});
    let profile = json!({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]});
    fs::write(path, profile.to_string()).expect("the subject's directory is writable");
}

fn assert_filtered(output: &str) {
    let lines = output.lines().filter(|line| !line.is_empty());
    let refused: Vec<bool> = lines.map(|line| line.contains("not permitted")).collect();
    assert_eq!(refused, [true, false, false], "{output}");
}

/// A `Localhost` profile filters the program and its exec. A change of the file does not reach a
/// container that runs.
pub async fn a_seccomp_profile_of_the_node_holds<S: Subject>(case: Case<S>) {
    if runs_programs(&case).await {
        let path = case.subject.directory().join("profile.json");
        let mut main = Attempts::of(&case, "main");
        main.spec.privileges.seccomp = Seccomp::Profile(path.clone());
        for no_new_privileges in [false, true] {
            write_seccomp(&path);
            main.spec.privileges.no_new_privileges = no_new_privileges;
            let (id, output) = main.stay(&case, KILLS).await;
            assert_filtered(&output);
            fs::write(&path, r#"{"defaultAction": "SCMP_ACT_ALLOW"}"#).expect("it is writable");
            assert_filtered(&beside(&case, &id, KILLS).await);
        }
    }
    case.finish().await;
}

/// A profile that is missing or broken is named. The same attempt starts once it is mended.
pub async fn a_container_waits_for_its_seccomp_profile<S: Subject>(case: Case<S>) {
    if runs_programs(&case).await {
        let path = case.subject.directory().join("profile.json");
        let mut main = Attempts::of(&case, "main");
        main.spec.privileges.seccomp = Seccomp::Profile(path.clone());
        main.advance(&["/bin/sh", "-c", KILLS]);
        assert_waits(&case, &main, "profile.json").await;
        for broken in [
            "",
            "{",
            "{}",
            "unconfined",
            r#"{"defaultAction": "SCMP_ACT_MAYBE"}"#,
        ] {
            fs::write(&path, broken).expect("the subject's directory is writable");
            assert_waits(&case, &main, "profile.json").await;
        }
        write_seccomp(&path);
        assert_filtered(&main.complete(&case).await.expect("it starts").1);
    }
    case.finish().await;
}

/// The attempt is refused in words that have `reason`, and has not begun.
pub(super) async fn assert_waits<S: Subject>(case: &Case<S>, main: &Attempts, reason: &str) {
    match main.launch(case).await {
        Err(RuntimeError::NotPermitted { message }) if message.contains(reason) => {}
        other => panic!("not refused for {reason}: {other:?}"),
    }
    let listed = case.list().await.containers;
    let waits = |it: &ContainerStatus| it.state == ContainerState::Created;
    assert!(listed.iter().all(waits), "{listed:?}");
}

/// `RuntimeDefault` runs every program of 32 bits that the processor runs.
pub async fn a_program_of_32_bits_runs_under_the_default_profile<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut main = Attempts::of(&case, "main");
        let path = main.shared.join("program");
        fs::write(&path, program_of_32_bits())
            .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o755)))
            .expect("the subject's directory is writable");
        let script = "/shared/program 2>/dev/null; echo $?";
        let unconfined = main.output(&case, script).await;
        // Some ARM processors have only 64 bits.
        assert!(
            unconfined == "32\n" || cfg!(target_arch = "aarch64"),
            "{unconfined}"
        );
        main.spec.privileges.seccomp = Seccomp::RuntimeDefault;
        assert_eq!(main.output(&case, script).await, unconfined);
    }
    case.finish().await;
}

/// An ELF file with one segment (elf(5)) whose code is `exit(32)`.
fn program_of_32_bits() -> Vec<u8> {
    const ADDRESS: u32 = 0x1_0000;
    const HEADERS: u32 = 52 + 32;
    let (machine, flags, code): (u32, u32, [u32; 3]) = match cfg!(target_arch = "aarch64") {
        // mov r0, #32; mov r7, #1; svc 0
        true => (40, 0x0500_0000, [0xe3a0_0020, 0xe3a0_7001, 0xef00_0000]),
        // mov eax, 1; mov ebx, 32; int 0x80
        false => (3, 0, [0x0000_01b8, 0x0020_bb00, 0x80cd_0000]),
    };
    let (entry, size) = (ADDRESS + HEADERS, HEADERS + 12);
    let identity = [u32::from_le_bytes(*b"\x7fELF"), 0x01_01_01, 0, 0];
    let file = [
        2 | machine << 16,
        1,
        entry,
        52,
        0,
        flags,
        52 | 32 << 16,
        1,
        0,
    ];
    let segment = [1, 0, ADDRESS, ADDRESS, size, size, 5, 0x1000];
    let words = [&identity[..], &file, &segment, &code].concat();
    words.into_iter().flat_map(u32::to_le_bytes).collect()
}

/// A container has the runtime's profile unless it is `Unconfined`. On a node without AppArmor, a pod
/// that asks for no profile runs.
pub async fn apparmor_confines_unless_the_pod_says_otherwise<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let runtime = case.runtime();
        let mut main = Attempts::of(&case, "main");
        if let Err(why) = runtime.capabilities().enforces(Protection::AppArmor) {
            assert!(why.contains("AppArmor"), "{why}");
            main.options.apparmor = AppArmor::Unconfined;
            assert_eq!(main.output(&case, "echo runs").await, "runs\n");
            return case.finish().await;
        }
        for (asked, end) in [
            (AppArmor::Unspecified, "-default (enforce)\n"),
            (AppArmor::RuntimeDefault, "-default (enforce)\n"),
            (AppArmor::Unconfined, "unconfined\n"),
        ] {
            main.options.apparmor = asked;
            let (id, label) = main.stay(&case, LABEL).await;
            assert!(label.ends_with(end), "{:?}: {label}", main.options.apparmor);
            assert_eq!(beside(&case, &id, LABEL).await, label);
        }
        // Only the profile stands between this capability and a mount.
        main.spec.privileges.added = vec!["SYS_ADMIN".to_owned()];
        let script = "mount -t tmpfs none /tmp 2>/dev/null && echo mounted; true";
        assert_eq!(main.output(&case, script).await, "mounted\n");
        main.options.apparmor = AppArmor::RuntimeDefault;
        assert_eq!(main.output(&case, script).await, "");
    }
    case.finish().await;
}

/// A profile that is not loaded is named. Where the node has AppArmor, the same attempt starts once
/// it is loaded, and the profile holds for the program and its exec.
pub async fn a_container_waits_for_its_apparmor_profile<S: Subject>(case: Case<S>) {
    if runs_programs(&case).await {
        let runtime = case.runtime();
        let name = format!("pontoon-test-{}", case.sandbox_spec.pod.uid);
        let mut main = Attempts::of(&case, "main");
        main.options.apparmor = AppArmor::Profile(name.clone());
        main.spec.privileges.no_new_privileges = true;
        let script = format!("{LABEL}; cat /etc/group 2>/dev/null; true");
        main.advance(&["/bin/sh", "-c", &script]);
        assert_waits(&case, &main, &name).await;
        if runtime
            .capabilities()
            .enforces(Protection::AppArmor)
            .is_ok()
        {
            let _profile = LoadedProfile::new(case.subject.directory(), &name);
            let expected = format!("{name} (enforce)\n");
            assert_eq!(main.complete(&case).await, Ok((0, expected.clone())));
            let (id, _) = main.stay(&case, "true").await;
            assert_eq!(beside(&case, &id, &script).await, expected);
            return case.finish().await;
        }
    }
    case.finish().await;
}

/// The name of an AppArmor profile that denies /etc/group. It is loaded until this is dropped.
struct LoadedProfile(String);

impl LoadedProfile {
    fn new(directory: &Path, name: &str) -> Self {
        let rules = "file, capability, signal, unix, deny /etc/group r,";
        let text = format!("profile {name} flags=(attach_disconnected) {{ {rules} }}\n");
        let file = directory.join(name);
        fs::write(&file, text).expect("the subject's directory is writable");
        let mut parser = Command::new("apparmor_parser");
        let output = parser.args(["--add", "--skip-cache"]).arg(file).output();
        let output = output.expect("apparmor_parser (package apparmor) is needed");
        assert!(output.status.success(), "{output:?}");
        Self(name.to_owned())
    }
}

impl Drop for LoadedProfile {
    fn drop(&mut self) {
        let _ = fs::write("/sys/kernel/security/apparmor/.remove", &self.0);
    }
}
