//! The rules for `windowsOptions`. Pontoon's nodes do not act on them.

use super::system::contexts;
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::core::v1::{PodSpec, WindowsSecurityContextOptions};

/// Kubernetes' limits.
const CREDENTIAL_BYTES: usize = 64 << 10;
const DOMAIN_BYTES: usize = 255;
const NETBIOS_CHARACTERS: usize = 15;
const USER_BYTES: usize = 104;

const OPTIONS: &str = "securityContext.windowsOptions";

pub(super) fn validate(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let shared = spec.security_context.as_ref();
    let shared = shared.and_then(|it| it.windows_options.as_ref());
    options(shared, &path.child(OPTIONS), errors);
    let shared = shared.and_then(|it| it.host_process);
    let (mut any_on_host, mut all_on_host) = (false, true);
    for (list, index, context) in contexts(spec) {
        let list = path.child(list);
        let container = list.index(index);
        let path = container.child(OPTIONS);
        let own = context.and_then(|it| it.windows_options.as_ref());
        options(own, &path, errors);
        let is_on_host = own.and_then(|it| it.host_process).or(shared) == Some(true);
        if shared == Some(!is_on_host) {
            let detail = "must be the same as the pod's";
            errors.invalid(&path.child("hostProcess"), is_on_host, detail);
        }
        any_on_host |= is_on_host;
        all_on_host &= is_on_host;
    }
    if any_on_host && !all_on_host {
        let detail = "set hostProcess for all containers or for none";
        errors.invalid(path, "", detail);
    }
    if any_on_host && spec.host_network != Some(true) {
        let detail = "must be true with hostProcess";
        errors.invalid(&path.child("hostNetwork"), false, detail);
    }
}

fn options(given: Option<&WindowsSecurityContextOptions>, path: &Path<'_>, errors: &mut Errors) {
    let Some(given) = given else { return };
    if let Some(name) = &given.gmsa_credential_spec_name {
        let field = path.child("gmsaCredentialSpecName");
        errors.check_format(&field, name, format::dns_subdomain);
    }
    if let Some(text) = &given.gmsa_credential_spec
        && !(1..=CREDENTIAL_BYTES).contains(&text.len())
    {
        let detail = format!("must have 1 to {CREDENTIAL_BYTES} bytes");
        errors.invalid(&path.child("gmsaCredentialSpec"), text, detail);
    }
    if let Some(name) = given
        .run_as_user_name
        .as_deref()
        .filter(|it| !is_account(it))
    {
        let detail = r"must name an account of Windows, as USER or DOMAIN\USER";
        errors.invalid(&path.child("runAsUserName"), name, detail);
    }
}

fn is_account(name: &str) -> bool {
    let user = match name.split_once('\\') {
        Some((domain, user)) if is_domain(domain) => user,
        Some(_) => return false,
        None => name,
    };
    user.len() <= USER_BYTES
        && !user.trim_matches(['.', ' ']).is_empty()
        && !user.contains(|it: char| r#""/\:;|=,+*?<>@[]"#.contains(it))
        && !name.contains(|it: char| it.is_ascii_control())
}

fn is_domain(name: &str) -> bool {
    let is_netbios = (1..=NETBIOS_CHARACTERS).contains(&name.chars().count())
        && !name.starts_with('.')
        && !name.contains(['/', ':', '*', '?', '"', '<', '>', '|']);
    let is_label = |it: &str| format::dns_label(&it.to_ascii_lowercase()).is_empty();
    is_netbios || (name.len() <= DOMAIN_BYTES && name.split('.').all(is_label))
}
