//! The hooks of a container's devices. They run in the namespaces of the caller.
//!
//! libcontainer's own runner needs a thread for a timeout, which a process cannot start once it has
//! made a pid namespace. It also drops the words of a hook that fails.

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::signal::{SigSet, Signal, killpg};
use nix::unistd::Pid;
use pontoon_runtime::{Hook, Stage};
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::layout::ContainerDirectory;
use crate::limits::{HOOK_PAUSE_MILLIS, HOOK_WORDS_BYTES, PIPE_READ_BYTES};
use crate::plan::LaunchPlan;

/// Runs those of a stage. `pid` is the container's first process on the node, or 0 after its end.
/// A failure keeps later hooks from running only while the container is being made.
pub(super) fn run(
    directory: &ContainerDirectory,
    plan: &LaunchPlan,
    stage: Stage,
    pid: i32,
) -> io::Result<()> {
    let (status, goes_on) = match stage {
        Stage::Poststart => ("running", true),
        Stage::Poststop => ("stopped", true),
        _ => ("creating", false),
    };
    let mut outcome = Ok(());
    for hook in &plan.options.edits.hooks {
        if hook.stage == stage && (goes_on || outcome.is_ok()) {
            let bundle = directory.path().to_string_lossy();
            let id = bundle.trim_matches('/').replace('/', "_");
            let state = serde_json::json!({"ociVersion": "1.0.2", "id": id, "status": status, "pid": pid, "bundle": bundle});
            let named = |error| io::Error::other(format!("{}: {error}", hook.path.display()));
            outcome = outcome.and(one(hook, &state.to_string()).map_err(named));
        }
    }
    outcome
}

fn one(hook: &Hook, state: &str) -> io::Result<()> {
    let (input, mut feed) = io::pipe()?;
    feed.write_all(state.as_bytes())?;
    drop(feed);
    let (mut errors, end) = io::pipe()?;
    fcntl(&errors, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    let mut command = Command::new(&hook.path);
    if let Some((name, args)) = hook.args.split_first() {
        command.arg0(name).args(args);
    }
    command
        .env_clear()
        .envs(hook.env.iter().filter_map(|it| it.split_once('=')));
    command
        .stdin(input)
        .stdout(Stdio::null())
        .stderr(end)
        .process_group(0);
    // SAFETY: the process has one thread, so the child may do anything.
    unsafe { command.pre_exec(|| Ok(SigSet::empty().thread_set_mask()?)) };
    let mut child = command.spawn()?;
    let deadline = Instant::now() + Duration::from_secs(hook.seconds().into());
    let (mut words, mut buffer) = (Vec::new(), vec![0; PIPE_READ_BYTES]);
    let failure = loop {
        let ended = child.try_wait()?;
        let length = errors.read(&mut buffer).unwrap_or(0);
        words.extend(&buffer[..length.min(HOOK_WORDS_BYTES - words.len())]);
        match ended {
            Some(status) if status.success() => return Ok(()),
            Some(status) => break status.to_string(),
            None if Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(HOOK_PAUSE_MILLIS))
            }
            None => {
                // It may have left its group.
                let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
                child.kill().and_then(|()| child.wait())?;
                break format!("killed at its timeout of {} s", hook.seconds());
            }
        }
    };
    let message = format!("{failure}: {}", String::from_utf8_lossy(&words));
    Err(io::Error::other(message.trim_end_matches([':', ' ', '\n'])))
}
