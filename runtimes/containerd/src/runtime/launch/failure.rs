//! Why a start has failed.

use pontoon_runtime::RuntimeError;
use pontoon_runtime::runc::refusal::read;
use std::fs;

use crate::daemon::CallError;
use crate::layout::ContainerDirectory;
use crate::logger;

/// The error of a start for the caller.
pub(in crate::runtime) fn judge(
    directory: &ContainerDirectory,
    program: &str,
    error: CallError,
) -> RuntimeError {
    match error {
        // containerd has not yet removed the directory of a start that was interrupted.
        CallError::Refused(message)
            if message.contains("file exists") && !message.contains("OCI runtime") =>
        {
            RuntimeError::Unavailable { message }
        }
        CallError::Refused(message) => {
            // The logger prepares what runc then misses.
            let complaint = fs::read_to_string(logger::complaint(directory));
            match complaint {
                Ok(message) => RuntimeError::StartError { message },
                Err(_) => read(program, &message),
            }
        }
        error => error.unavailable("containerd"),
    }
}
