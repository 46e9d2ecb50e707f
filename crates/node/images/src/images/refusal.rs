//! Errors in the words of a runtime, with what a person can do. Their messages do not name the
//! image: the caller knows it.

use pontoon_runtime::RuntimeError;

use crate::archive::ArchiveError;
use crate::keyring::Keyring;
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
        ImageError::Library(LibraryError::Node { .. }) => unavailable(error),
        _ => absent(image, error.to_string()),
    }
}

pub fn refuse_pull(
    image: &str,
    reference: &Reference,
    keyring: &Keyring,
    error: PullError,
) -> RuntimeError {
    let text = error.to_string();
    let last = match error {
        PullError::Image(error) => return refuse(image, error),
        PullError::Settings(_) => return unavailable(text),
        PullError::Registries { last, .. } => last,
    };
    let refusal: RuntimeError = match last {
        RegistryError::Denied(_) if keyring.failures().is_empty() => {
            let registry = reference.registry();
            let advice = format!(
                "the repository does not exist, or the pod needs a login for {registry} in its \
                 imagePullSecrets"
            );
            absent(image, format!("{text} ({advice})"))
        }
        RegistryError::Absent(_) | RegistryError::Denied(_) | RegistryError::Forbidden(_) => {
            absent(image, text)
        }
        _ => unavailable(text),
    };
    remark(refusal, keyring.failures())
}

/// Adds remarks to the message of a pull that failed.
pub fn remark(mut error: RuntimeError, remarks: &[impl AsRef<str>]) -> RuntimeError {
    if let RuntimeError::ImageNotFound { message, .. } | RuntimeError::Unavailable { message } =
        &mut error
    {
        for remark in remarks {
            *message = format!("{message} ({})", remark.as_ref());
        }
    }
    error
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
