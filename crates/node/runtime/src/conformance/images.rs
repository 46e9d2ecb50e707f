//! What an image says of its programs, and what a container has of a root of its own.
//!
//! A runtime without images refuses them in words.

use futures::StreamExt;
use std::time::Duration;

use super::attempts::volume;
use super::case::{Case, FifoReader, Subject};
use super::exec::run_script;
use super::program::Program;
use super::sample::{self, TALKATIVE};
use crate::contract::image::ImageRequest;
use crate::contract::loaded::LoadedImage;
use crate::contract::spec::{ContainerSpec, PullPolicy, RunAs, Seccomp};
use crate::error::RuntimeError;

/// The usual capabilities of Docker and containerd, as `/proc/PID/status` shows them.
const USUAL_CAPABILITIES: &str = "00000000a80425fb";

/// Whether the subject has images. One that has none must say so.
pub(super) async fn has_images<S: Subject>(case: &Case<S>) -> bool {
    if case.subject.has_images() {
        return true;
    }
    let nothing = futures::stream::empty().boxed();
    let refused = case.runtime().load_images(nothing).await;
    assert!(
        matches!(refused, Err(RuntimeError::Unsupported { .. })),
        "{refused:?}"
    );
    false
}

/// A container of the image that says everything, without a word of the pod.
fn silent<S: Subject>(case: &Case<S>) -> ContainerSpec {
    let mut spec = case.container(&Program::Exit { code: 0 });
    spec.image = TALKATIVE.to_owned();
    spec.command = Vec::new();
    spec.env = Vec::new();
    spec
}

/// One more attempt of the same container, with its own log, that runs a line of shell.
fn next(spec: &mut ContainerSpec, script: &str) {
    spec.attempt += 1;
    let log = format!("attempt-{}.log", spec.attempt);
    spec.log_path.set_file_name(log);
    spec.command = ["/bin/sh", "-c", script].map(str::to_owned).to_vec();
    spec.args = Vec::new();
}

/// The image's program runs with its arguments, unless the pod replaces them.
pub async fn an_image_has_a_program<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = silent(&case);
        spec.run_as = root();
        assert_eq!(case.output_of(&spec).await.0, "words of the image\n");
        next(&mut spec, "");
        spec.command = Vec::new();
        spec.args = vec!["echo words of the pod".to_owned()];
        assert_eq!(case.output_of(&spec).await.0, "words of the pod\n");
        next(&mut spec, "");
        spec.command = vec!["/bin/echo".to_owned()];
        assert_eq!(case.output_of(&spec).await.0, "\n");
    }
    case.finish().await;
}

fn root() -> Option<RunAs> {
    Some(RunAs {
        uid: 0,
        gid: None,
        groups: Vec::new(),
        strict: false,
    })
}

/// The image's environment and working directory hold where the pod says nothing, also for a
/// command beside the program.
pub async fn an_image_has_an_environment<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = silent(&case);
        spec.run_as = root();
        spec.env.push(("PLACE".to_owned(), "there".to_owned()));
        let script = "echo $MOTTO, $PLACE, $(pwd)";
        next(&mut spec, script);
        let expected = "of the image, there, /srv/app\n";
        assert_eq!(case.output_of(&spec).await.0, expected);
        next(&mut spec, "exec sleep 1000");
        let status = case.start(&spec).await.expect("it starts");
        assert_eq!(run_script(&case, &status.id, script).await.1, expected);
        next(&mut spec, "pwd");
        spec.working_dir = Some("/usr".into());
        assert_eq!(case.output_of(&spec).await.0, "/usr\n");
    }
    case.finish().await;
}

/// An image names its user by a name of its own /etc/passwd.
pub async fn an_image_has_a_user<S: Subject>(case: Case<S>) {
    use crate::contract::capabilities::Capability;
    let can = case.can(Capability::RunAsUser);
    if has_images(&case).await && can {
        let mut spec = silent(&case);
        let script = "echo $(id -u):$(id -g) $(id -G) $HOME; grep CapEff /proc/self/status";
        next(&mut spec, script);
        let (told, _) = case.output_of(&spec).await;
        let expected = "1234:2345 2345 3456 /srv/web\nCapEff:\t0000000000000000\n";
        assert_eq!(told, expected);
        next(&mut spec, "exec sleep 1000");
        let status = case.start(&spec).await.expect("it starts");
        assert_eq!(run_script(&case, &status.id, script).await.1, expected);
        next(&mut spec, "echo $(id -u):$(id -g) $(id -G)");
        spec.run_as = Some(RunAs {
            uid: RunAs::IMAGE_USER,
            gid: None,
            groups: vec![7777],
            strict: false,
        });
        assert_eq!(case.output_of(&spec).await.0, "1234:2345 2345 3456 7777\n");
    }
    case.finish().await;
}

/// The containers of a pod have one /dev/shm and one ipc namespace, which are not the node's.
pub async fn containers_share_memory<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = case.container(&Program::Exit { code: 0 });
        next(
            &mut spec,
            "echo kept > /dev/shm/of-a-pod; : > /dev/mqueue/of-a-pod",
        );
        assert_eq!(case.run_to_end(&spec).await.exit_code, 0);
        spec.name = "second".to_owned();
        next(&mut spec, "cat /dev/shm/of-a-pod; ls /dev/mqueue");
        assert_eq!(case.output_of(&spec).await.0, "kept\nof-a-pod\n");
        assert!(!std::path::Path::new("/dev/shm/of-a-pod").exists());
    }
    case.finish().await;
}

/// The signal that the image names asks its program to end.
pub async fn an_image_has_a_stop_signal<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let fifo = case.fifo("ready");
        let mut ready = FifoReader::open(&fifo);
        let mut spec = silent(&case);
        spec.run_as = root();
        let fifo = fifo.display();
        let script = format!("trap 'exit 7' USR1; echo ready > {fifo}; sleep 1000 & wait");
        next(&mut spec, &script);
        let status = case.start(&spec).await.expect("it starts");
        ready.await_writer().await;
        let exit = case.stop(&status.id, Duration::from_secs(600)).await;
        assert_eq!(exit.exit_code, 7);
    }
    case.finish().await;
}

/// A layer removes and replaces files of the layers below.
pub async fn layers_lie_on_each_other<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = silent(&case);
        spec.run_as = root();
        next(&mut spec, "cat /srv/replaced; ls /srv");
        let told = case.output_of(&spec).await.0;
        assert_eq!(told, "of the upper layer\napp\nreplaced\n");
    }
    case.finish().await;
}

/// What a container writes is gone with it, and the image stays as it was.
pub async fn attempts_do_not_see_each_others_files<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = case.container(&Program::Exit { code: 0 });
        let script = "cat /srv/replaced; ls /srv; echo changed > /srv/replaced; echo > /srv/new; cat /srv/replaced";
        for _ in 0..2 {
            next(&mut spec, script);
            let (told, exit) = case.output_of(&spec).await;
            let expected = "of the base\nremoved\nreplaced\nchanged\n";
            assert_eq!((told.as_str(), exit.exit_code), (expected, 0));
        }
    }
    case.finish().await;
}

/// A read-only root refuses writes. Volumes and /dev/shm take them.
pub async fn a_read_only_root_refuses_writes<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = case.container(&Program::Exit { code: 0 });
        spec.privileges.read_only_root = true;
        let volume = case.subject.directory().join("written");
        let volume = volume.display();
        let script = format!(
            "for f in /new /etc/new /srv/replaced /dev/shm/new {volume}; do (echo > $f) 2>/dev/null && echo $f; done; true"
        );
        next(&mut spec, &script);
        let expected = format!("/dev/shm/new\n{volume}\n");
        assert_eq!(case.output_of(&spec).await.0, expected);
    }
    case.finish().await;
}

/// A program has the usual capabilities, less what the pod drops and with what it adds; a command
/// beside it has the same.
pub async fn capabilities_are_the_pods_choice<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let script = "grep -E 'CapBnd|NoNewPrivs' /proc/self/status | cut -f 2";
        let mut spec = case.container(&Program::Exit { code: 0 });
        next(&mut spec, script);
        let told = case.output_of(&spec).await.0;
        assert_eq!(told, format!("{USUAL_CAPABILITIES}\n0\n"));
        spec.privileges.dropped = vec!["ALL".to_owned()];
        spec.privileges.added = vec!["NET_ADMIN".to_owned()];
        spec.privileges.no_new_privileges = true;
        next(&mut spec, script);
        let few = "0000000000001000\n1\n";
        assert_eq!(case.output_of(&spec).await.0, few);
        next(&mut spec, "exec sleep 1000");
        let status = case.start(&spec).await.expect("it starts");
        assert_eq!(run_script(&case, &status.id, script).await.1, few);
    }
    case.finish().await;
}

/// The default profile filters system calls, and nothing does where the pod asks for none.
pub async fn a_profile_filters_system_calls<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = case.container(&Program::Exit { code: 0 });
        for (profile, mode) in [
            (Seccomp::Unconfined, "0\n"),
            (Seccomp::RuntimeDefault, "2\n"),
        ] {
            spec.privileges.seccomp = profile;
            next(&mut spec, "grep ^Seccomp: /proc/self/status | cut -f 2");
            assert_eq!(case.output_of(&spec).await.0, mode);
        }
    }
    case.finish().await;
}

/// No path leads to a file of the node, not even through another process.
pub async fn the_nodes_files_are_out_of_reach<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        // This very program lies on the node, and in no image.
        let own = std::env::current_exe().expect("this program has a path");
        let own = own.display();
        let mut spec = case.container(&Program::Exit { code: 0 });
        spec.privileges.added = vec!["SYS_PTRACE".to_owned(), "SYS_CHROOT".to_owned()];
        let script = format!(
            "for root in / /proc/[0-9]*/root /proc/[0-9]*/cwd; do test ! -e $root{own} || echo $root; done; ls /"
        );
        next(&mut spec, &script);
        let (told, _) = case.output_of(&spec).await;
        assert!(!told.contains("/proc/") && told.contains("srv"), "{told}");
        next(&mut spec, &format!("test ! -e {own}"));
        assert_eq!(case.run_to_end(&spec).await.exit_code, 0);
    }
    case.finish().await;
}

/// Programs find the devices that they count on, and cannot make others that work.
pub async fn devices_are_the_usual_ones<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut spec = case.container(&Program::Exit { code: 0 });
        let script = "set -e; head -c 4 /dev/zero | wc -c; head -c 4 /dev/urandom | wc -c; echo gone > /dev/null; \
                      test -d /dev/shm; test -c /dev/ptmx; test ! -e /dev/mem; \
                      if mknod /tmp/memory c 1 1 2>/dev/null && head -c 1 /tmp/memory 2>/dev/null; then exit 9; fi";
        next(&mut spec, script);
        let (told, exit) = case.output_of(&spec).await;
        assert_eq!((told.as_str(), exit.exit_code), ("4\n4\n", 0));
    }
    case.finish().await;
}

/// A device of the node that is mounted into a container works there.
pub async fn a_mounted_device_can_be_opened<S: Subject>(case: Case<S>) {
    let is_root = case.can(crate::Capability::RunAsUser);
    if has_images(&case).await && is_root {
        let mut spec = case.container(&Program::Exit { code: 0 });
        // No runtime permits this device by itself, and opening it has no effect.
        spec.mounts.push(volume("/dev/fuse", "/dev/given"));
        next(&mut spec, "test -c /dev/given && exec 9<>/dev/given");
        let (told, exit) = case.output_of(&spec).await;
        assert_eq!(exit.exit_code, 0, "{told}");
    }
    case.finish().await;
}

/// Images are listed by name, and one that is removed cannot be started.
pub async fn images_are_listed_and_removed<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let runtime = case.runtime();
        let names = |images: Vec<crate::StoredImage>| -> Vec<String> {
            images.into_iter().flat_map(|image| image.names).collect()
        };
        let listed = names(runtime.images().await.expect("a list"));
        assert!(listed.contains(&TALKATIVE.to_owned()), "{listed:?}");
        let mut spec = silent(&case);
        spec.run_as = root();
        next(&mut spec, "exec sleep 1000");
        let running = case.start(&spec).await.expect("it starts").id;
        runtime.remove_image(TALKATIVE).await.expect("it was there");
        let listed = names(runtime.images().await.expect("a list"));
        assert!(!listed.contains(&TALKATIVE.to_owned()), "{listed:?}");
        let request = ImageRequest {
            image: TALKATIVE.to_owned(),
            policy: PullPolicy::Never,
            logins: Vec::new(),
        };
        let refused = runtime.pull_image(&request).await;
        assert!(
            matches!(refused, Err(RuntimeError::ImageNotFound { .. })),
            "{refused:?}"
        );
        let (_, told, _) = run_script(&case, &running, "cat /srv/replaced").await;
        assert_eq!(told, "of the upper layer\n");
    }
    case.finish().await;
}

/// An export gives the same digest again, and takes no name from another image.
#[doc(hidden)]
pub async fn a_loaded_image_comes_back_from_its_export<S: Subject>(case: Case<S>) {
    let runtime = case.runtime();
    if let Some(images) = runtime.loaded_images() {
        let load = |user: &str| {
            sample::Variant::new("exported", serde_json::json!({"User": user})).load(&*runtime)
        };
        let name = load("1").await;
        let listed = async || {
            let all = images.loaded().await.expect("a list");
            all.into_iter().find(|it| it.name == name)
        };
        let image = listed().await.expect("it is listed");
        let export = images.export(&image).await.expect("an archive");
        let parts: Vec<_> = export.map(|it| it.expect("it is whole")).collect().await;
        let archive = || futures::stream::iter(parts.clone()).map(Ok).boxed();

        load("2").await;
        let newer = listed().await.expect("it is listed");
        assert!(images.export(&image).await.is_err(), "its name has moved");
        images.import(&image, archive()).await.expect("no error");
        assert_eq!(listed().await.as_ref(), Some(&newer));

        runtime.remove_image(&name).await.expect("it was there");
        assert!(
            images.import(&newer, archive()).await.is_err(),
            "another digest"
        );
        let renamed = LoadedImage {
            name: format!("{name}-copy"),
            ..image.clone()
        };
        images.import(&renamed, archive()).await.expect("imported");
        assert!(images.loaded().await.expect("a list").contains(&renamed));
        assert!(!images.has(&name).await.expect("an answer"));

        runtime.load_images(archive()).await.expect("it is loaded");
        assert_eq!(listed().await, Some(image));
    }
    case.finish().await;
}

/// Loads the images of the suite into a runtime; for a subject's own preparation.
///
/// # Panics
/// When it does not take them.
pub async fn load(runtime: &dyn crate::Runtime) {
    let archive = sample::archive().expect("the images can be made");
    let chunks: Vec<_> = archive
        .chunks(64 << 10)
        .map(bytes::Bytes::copy_from_slice)
        .collect();
    let archive = futures::stream::iter(chunks.into_iter().map(Ok)).boxed();
    let names = runtime
        .load_images(archive)
        .await
        .expect("images are loaded");
    assert!(names.iter().any(|name| name == TALKATIVE), "{names:?}");
}
