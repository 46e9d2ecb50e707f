//! Errors in the words of a runtime, with what a person can do.

use pontoon_runtime::RuntimeError;

use crate::archive::ArchiveError;
use crate::library::LibraryError;
use crate::puller::PullError;
use crate::reference::Reference;
use crate::registry::RegistryError;
use crate::stored::ImageError;

pub fn absent(image: &str, message: impl Into<String>) -> RuntimeError {
    RuntimeError::ImageNotFound {
        image: image.to_owned(),
        message: message.into(),
    }
}

pub fn unavailable(error: impl ToString) -> RuntimeError {
    RuntimeError::Unavailable {
        message: error.to_string(),
    }
}

/// An image that cannot be used is as good as none; what fails on the node may pass.
pub fn refuse(image: &str, error: ImageError) -> RuntimeError {
    match error {
        ImageError::Library(LibraryError::Node { .. }) => {
            unavailable(format!("image {image:?}: {error}"))
        }
        _ => absent(image, error.to_string()),
    }
}

/// `helper` is a program that might know a login, and is not run.
pub fn refuse_pull(
    image: &str,
    reference: &Reference,
    helper: Option<&str>,
    error: PullError,
) -> RuntimeError {
    let text = error.to_string();
    let last = match error {
        PullError::Image(error) => return refuse(image, error),
        PullError::Settings(_) => return unavailable(text),
        PullError::Registries { last, .. } => last,
    };
    match last {
        RegistryError::Absent => absent(image, text),
        RegistryError::Denied => {
            let registry = reference.registry();
            let advice = match helper {
                None => format!(
                    "the repository does not exist, or the pod needs a login for {registry} in its \
                     imagePullSecrets"
                ),
                Some(helper) => format!(
                    "a file with logins names the program {helper:?} instead of a login for \
                     {registry}, and programs are not run; write the login into its \"auths\""
                ),
            };
            absent(image, format!("{text} ({advice})"))
        }
        _ => unavailable(text),
    }
}

pub fn refuse_archive(error: ArchiveError) -> RuntimeError {
    match &error {
        ArchiveError::Image {
            source: ImageError::Library(LibraryError::Node { .. }),
            ..
        } => unavailable(error),
        _ => RuntimeError::StartError {
            message: error.to_string(),
        },
    }
}
