//! CertificateSigningRequest: somebody asks a signer for a certificate.
//!
//! The subresources `approval` and `status` both write the status. Admission knows the user and the
//! subresource, and decides which of them may write what. The signer reads the content of a request.

use super::duration::human;
use super::typed::{Definition, selectable};
use crate::kind::{Column, Descriptor, Part, Subresource, Verb};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::certificates::v1::{
    CertificateSigningRequest as Request, CertificateSigningRequestCondition as Condition,
};
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) struct CertificateRequests;

const KIND: &str = "CertificateSigningRequest";

/// Conditions that are always true and never removed.
const FINAL: [&str; 3] = ["Approved", "Denied", "Failed"];

/// The values of Kubernetes' `KeyUsage`.
const USAGES: &[&str] = &[
    "any",
    "cert sign",
    "client auth",
    "code signing",
    "content commitment",
    "crl sign",
    "data encipherment",
    "decipher only",
    "digital signature",
    "email protection",
    "encipher only",
    "ipsec end system",
    "ipsec tunnel",
    "ipsec user",
    "key agreement",
    "key encipherment",
    "microsoft sgc",
    "netscape sgc",
    "ocsp signing",
    "s/mime",
    "server auth",
    "signing",
    "timestamping",
];

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["csr"],
    subresources: &[
        Subresource::new("approval", KIND, Verb::STATUS),
        Subresource::status(KIND),
    ],
    columns: &[
        Column::NAME,
        Column::AGE,
        Column::text("SignerName", "Who is asked to sign."),
        Column::text("Requestor", "Who asks."),
        Column::text("RequestedDuration", "How long the certificate is to last."),
        Column::text("Condition", "What became of the request."),
    ],
    ..Descriptor::of::<Request>("certificatesigningrequest")
};

impl Definition for CertificateRequests {
    type Object = Request;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;

    selectable!("spec.signerName" => "/spec/signerName");

    fn name(name: &str) -> Vec<String> {
        format::path_segment(name)
    }

    fn prepare_create(object: &mut Request) {
        object.status = Some(Default::default());
    }

    fn prepare_update(object: &mut Request, old: &Request, part: Part) {
        object.spec.clone_from(&old.spec);
        if part != Part::Status {
            object.status.clone_from(&old.status);
        }
    }

    fn validate(object: &Request, errors: &mut Errors) {
        let (spec, path) = (&object.spec, Path::new("spec"));
        pem(
            &spec.request.0,
            "CERTIFICATE REQUEST",
            &path.child("request"),
            errors,
        );
        let field = path.child("usages");
        let mut seen = BTreeSet::new();
        for (index, usage) in spec.usages.iter().flatten().enumerate() {
            if !seen.insert(usage) {
                errors.duplicate(&field.index(index), usage);
            } else if !USAGES.contains(&usage.as_str()) {
                errors.not_supported(&field.index(index), usage, USAGES);
            }
        }
        if seen.is_empty() {
            errors.required(&field, "such as \"client auth\"");
        }
        signer(&spec.signer_name, &path.child("signerName"), errors);
        if let Some(seconds @ ..600) = spec.expiration_seconds {
            let field = path.child("expirationSeconds");
            errors.invalid(&field, seconds, "must be at least 600");
        }
    }

    fn validate_status(object: &Request, errors: &mut Errors) {
        let all = Path::new("status.conditions");
        let mut seen = BTreeSet::new();
        for (index, Condition { type_, status, .. }) in conditions(object).iter().enumerate() {
            let path = all.index(index);
            if type_.is_empty() {
                errors.required(&path.child("type"), "");
            } else if !seen.insert(type_) {
                errors.duplicate(&path.child("type"), type_);
            }
            let choices: &[&str] = if FINAL.contains(&type_.as_str()) {
                &["True"]
            } else {
                &["False", "True", "Unknown"]
            };
            errors.require_choice(&path.child("status"), status, choices);
        }
        if has(object, "Approved") && has(object, "Denied") {
            errors.invalid(&all, "Approved", "a request is either approved or denied");
        }
        if !certificate(object).is_empty() {
            pem(
                certificate(object),
                "CERTIFICATE",
                &Path::new("status.certificate"),
                errors,
            );
        }
    }

    fn validate_update(new: &Request, old: &Request, _: Part, errors: &mut Errors) {
        for name in FINAL {
            if has(old, name) && !has(new, name) {
                let why = format!("the condition {name} cannot be removed");
                errors.forbidden(&Path::new("status.conditions"), why);
            }
        }
        if !certificate(old).is_empty() && certificate(new) != certificate(old) {
            let why = "an issued certificate cannot be changed";
            errors.forbidden(&Path::new("status.certificate"), why);
        }
    }

    fn cells(object: &Request) -> Vec<Value> {
        let decision = ["Denied", "Approved"]
            .into_iter()
            .find(|name| has(object, name));
        let mut state = vec![decision.unwrap_or("Pending")];
        state.extend(has(object, "Failed").then_some("Failed"));
        state.extend((!certificate(object).is_empty()).then_some("Issued"));
        let life = object
            .spec
            .expiration_seconds
            .map(|seconds| human(seconds.into()));
        vec![
            object.spec.signer_name.clone().into(),
            object.spec.username.as_deref().unwrap_or("").into(),
            life.as_deref().unwrap_or("<none>").into(),
            state.join(",").into(),
        ]
    }
}

fn conditions(request: &Request) -> &[Condition] {
    let status = request.status.as_ref();
    status
        .and_then(|status| status.conditions.as_deref())
        .unwrap_or_default()
}

fn has(request: &Request, name: &str) -> bool {
    conditions(request).iter().any(|found| found.type_ == name)
}

fn certificate(request: &Request) -> &[u8] {
    let found = request
        .status
        .as_ref()
        .and_then(|status| status.certificate.as_ref());
    found.map_or(&[], |found| &found.0)
}

/// Demands a PEM block (RFC 7468) with this label.
fn pem(bytes: &[u8], label: &str, path: &Path<'_>, errors: &mut Errors) {
    let begin = format!("-----BEGIN {label}-----");
    let text = String::from_utf8_lossy(bytes);
    let content = text
        .split_once(&begin)
        .and_then(|(_, rest)| rest.split_once(&format!("-----END {label}-----")))
        .and_then(|(inner, _)| {
            STANDARD
                .decode(inner.split_whitespace().collect::<String>())
                .ok()
        });
    if content.is_none_or(|content| content.is_empty()) {
        let why = format!("must be the Base64 of a PEM file that begins with {begin}");
        errors.invalid(path, "<data>", why);
    }
}

fn signer(name: &str, path: &Path<'_>, errors: &mut Errors) {
    let is_name = |text| format::dns_subdomain(text).is_empty();
    let well_formed = name.split_once('/').is_some_and(|(domain, rest)| {
        domain.contains('.') && is_name(domain) && rest.split('.').all(is_name)
    });
    if name.is_empty() {
        errors.required(path, "");
    } else if !well_formed || name == "kubernetes.io/legacy-unknown" {
        let why =
            "must name a signer, such as kubernetes.io/kube-apiserver-client or example.com/signer";
        errors.invalid(path, name, why);
    }
}
