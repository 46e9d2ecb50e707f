//! What runc's refusals mean. runc has no codes for them, so its words are read: the beginning of
//! `exec: "PROGRAM": ` has been the same in all its versions.

use crate::RuntimeError;

/// The error for a refusal to start this program.
pub fn read(program: &str, message: &str) -> RuntimeError {
    let plain = plain(message);
    // The shim or the daemon ended meanwhile.
    if plain.contains("ttrpc: closed") || plain.contains("context canceled") {
        return RuntimeError::Unavailable { message: plain };
    }
    let Some((_, why)) = plain.split_once("exec: ") else {
        return RuntimeError::StartError { message: plain };
    };
    let (command, message) = (program.to_owned(), why.to_owned());
    if why.contains("no such file or directory") || why.contains("not found") {
        return RuntimeError::CommandNotFound { command, message };
    }
    RuntimeError::CannotRun { command, message }
}

/// The last and telling part of a chain of errors.
fn plain(message: &str) -> String {
    let part = [
        "unable to start container process: ",
        "runc create failed: ",
    ]
    .iter()
    .find_map(|begin| message.split_once(begin).map(|(_, rest)| rest));
    let part = part.unwrap_or(message);
    part.trim_end_matches(": unknown").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEGIN: &str = "failed to create shim task: OCI runtime create failed: runc create failed: \
                         unable to start container process: ";

    #[test]
    fn a_missing_program_and_one_that_cannot_run_are_told_apart() {
        let missing = format!("{BEGIN}exec: \"/x\": stat /x: no such file or directory: unknown");
        let error = read("/x", &missing);
        assert!(
            matches!(error, RuntimeError::CommandNotFound { .. }),
            "{error:?}"
        );
        assert_eq!(
            error.to_string(),
            "command \"/x\" not found: \"/x\": stat /x: no such file or directory"
        );
        let elsewhere = format!("{BEGIN}exec: \"x\": executable file not found in $PATH: unknown");
        let error = read("x", &elsewhere);
        assert!(
            matches!(error, RuntimeError::CommandNotFound { .. }),
            "{error:?}"
        );
        let forbidden = format!("{BEGIN}exec: \"/etc/passwd\": permission denied: unknown");
        let error = read("/etc/passwd", &forbidden);
        assert!(matches!(error, RuntimeError::CannotRun { .. }), "{error:?}");
    }

    #[test]
    fn other_refusals_keep_their_words() {
        let mount =
            format!("{BEGIN}error mounting \"/v\" to rootfs at \"/v\": no such file or directory");
        let error = read("/x", &mount);
        assert!(
            matches!(error, RuntimeError::StartError { .. }),
            "{error:?}"
        );
        assert!(error.to_string().contains("error mounting"), "{error}");
        let closed = read("/x", "ttrpc: closed: unknown");
        assert!(closed.is_retryable(), "{closed:?}");
    }
}
