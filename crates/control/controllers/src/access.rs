//! The controllers of roles and credentials.

mod aggregation;
mod built_in;
mod certificates;
mod token_secrets;

use crate::controller::Controller;
use pontoon_objects::access::Issuer;
use std::sync::Arc;

pub use aggregation::RoleAggregation;
pub use built_in::BuiltInRoles;

pub(crate) fn controllers(
    issuer: Arc<dyn Issuer>,
    root_certificate: String,
) -> Vec<Box<dyn Controller>> {
    vec![
        Box::new(BuiltInRoles),
        Box::new(RoleAggregation),
        Box::new(certificates::CertificateSigner(issuer.clone())),
        Box::new(token_secrets::TokenSecrets {
            issuer,
            root_certificate,
        }),
    ]
}
