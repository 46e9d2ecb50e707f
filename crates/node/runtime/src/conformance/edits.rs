//! A runtime that claims [`Protection::DeviceEdits`] carries them out.

use serde_json::json;

use super::attempts::{Attempts, volume};
use super::case::{Case, FifoReader, Subject};
use crate::{Capability, Hook, Ownership, Protection};

fn has_edits<S: Subject>(case: &Case<S>) -> bool {
    let claimed = case.runtime().capabilities().clone();
    case.subject.has_images()
        && claimed.has(Capability::RunAsUser)
        && claimed.enforces(Protection::DeviceEdits).is_ok()
}

fn hook(main: &Attempts, stage: &str, script: &str, seconds: u32) -> Hook {
    let env = [format!("SHARED={}", main.shared.display())];
    let hook = json!({"hookName": stage, "path": "/bin/sh", "args": ["sh", "-ec", script], "env": env, "timeout": seconds});
    serde_json::from_value(hook).expect("it has all fields")
}

/// A hook finds the container's root as those of GPUs do: by the bundle in the state.
pub async fn hooks_run_in_order_and_reach_the_root<S: Subject>(case: Case<S>) {
    if has_edits(&case) {
        let mut main = Attempts::of(&case, "main");
        let outside = r#"pid=$(sed 's/.*"pid":\([0-9]*\).*/\1/'); test -d /proc/$pid/ns
            test /proc/$pid/ns/mnt -ef /proc/self/ns/mnt || echo outside > $SHARED/order"#;
        let inside = r#"cd "$(sed 's/.*"bundle":"\([^"]*\).*/\1/')"
            cd "$(sed 's/.*"root":{"path":"\([^"]*\).*/\1/' config.json)"; echo inside >> shared/order"#;
        let mut later = ["started", "stopped"]
            .map(|name| FifoReader::open(&case.fifo(&format!("shared/{name}"))));
        main.options.edits.hooks = vec![
            hook(&main, "poststop", "echo > $SHARED/stopped", 20),
            hook(&main, "poststart", "echo > $SHARED/started", 20),
            hook(&main, "createContainer", inside, 20),
            hook(&main, "prestart", outside, 20),
        ];
        assert_eq!(
            main.output(&case, "cat /shared/order").await,
            "outside\ninside\n"
        );
        for fifo in &mut later {
            fifo.await_writer().await;
        }
    }
    case.finish().await;
}

/// The program never runs, and the error has the hook's words or its time.
pub async fn a_hook_that_fails_or_hangs_ends_the_start<S: Subject>(case: Case<S>) {
    if has_edits(&case) {
        let mut main = Attempts::of(&case, "main");
        for stage in ["createRuntime", "createContainer"] {
            for (script, seconds, words) in [
                ("echo no firmware >&2; false", 20, "no firmware"),
                ("exec sleep 600", 1, "timeout"),
            ] {
                main.options.edits.hooks = vec![hook(&main, stage, script, seconds)];
                let error = main
                    .run(&case, "echo > /shared/ran")
                    .await
                    .expect_err("it does not start");
                assert!(error.to_string().contains(words), "{stage}: {error}");
            }
        }
        assert!(!main.shared.join("ran").exists());
    }
    case.finish().await;
}

/// The device opens, although the container has no mount of it.
pub async fn a_device_file_has_its_owner_and_a_mount_its_options<S: Subject>(case: Case<S>) {
    if has_edits(&case) {
        let mut main = Attempts::of(&case, "main");
        main.spec.mounts.push(volume("/dev/fuse", "/dev/in/given"));
        let edits = &mut main.options.edits;
        let owner = Ownership {
            uid: None,
            gid: Some(44),
            mode: Some(0o660),
        };
        edits.files.insert("/dev/in/given".into(), owner);
        edits.no_set_id.insert("/shared".into());
        edits.no_execution.insert("/shared".into());
        let script = ": < /dev/in/given; stat -c %u:%g:%a /dev/in/given; grep -c ' /shared .*nosuid.*noexec' /proc/mounts";
        assert_eq!(main.output(&case, script).await, "0:44:660\n1\n");
    }
    case.finish().await;
}
