//! Renewal for a node whose certificate has expired, or was dated by a wrong clock (ADR 49).

use crate::authorities::not_while_replacing;
use crate::limits::REVOCATION_TTL;
use crate::succession::is_precaution;
use crate::{AgentPlace, Registrar, RegistrarError, busy, is_of_join, issue_time, later};
use k8s_openapi::api::core::v1::Node;
use pontoon_identity::Target;
use pontoon_identity::internal::KeyProof;
use pontoon_identity::lifetime::{ADMINISTRATOR, BACKDATE};
use pontoon_state::Transaction;
use pontoon_state::records::{Record as _, Revocation};
use pontoon_types::internal::suggest;
use std::time::Duration;

impl Registrar {
    /// The node whose key has signed `proof`, also if it was revoked.
    #[doc(hidden)]
    pub fn signer_of(&self, proof: &KeyProof) -> Option<String> {
        let shown = proof.verify(&self.authorities().ok()?.cluster)?;
        shown.node().map(str::to_owned)
    }

    /// A new certificate for a node that has its key, and was not revoked, replaced or deleted.
    #[doc(hidden)]
    pub async fn renew_with_key(&self, proof: &KeyProof) -> Result<AgentPlace, RegistrarError> {
        let signer = self.authorities()?;
        let shown = proof.verify(&signer.cluster).ok_or_else(|| {
            RegistrarError::Denied("the request is not signed by a node of this cluster".into())
        })?;
        let node = shown.node().unwrap_or_default();
        let denied = |why: &str| {
            RegistrarError::Denied(format!(
                "{shown} {why}: make a token with `{command}`, \
                 remove enrolment.json from the agent's data directory, and join again",
                command = suggest!("pontoon cluster token create --role agent --node {}", node)
            ))
        };
        let (view, now) = (self.view().await?, self.world.now());
        not_while_replacing(&view, "no expired certificate is renewed")?;
        let target = Target::Node(node.to_owned());
        let name = target.to_string();
        let record = Revocation::find(&view, &name).map(|(record, _)| record);
        // An administrator's revocation holds until the next join, whatever the dates say.
        if crate::revoked(&view).has(&shown) || record.as_ref().is_some_and(|it| !is_of_join(it)) {
            return Err(denied("was revoked or replaced"));
        }
        if view.of::<Node>().find("", node).is_none() {
            return Err(denied("was deleted"));
        }
        // Every join leaves a record. Servers up to 0.2.0 deleted it after a year, as any revocation.
        if record.is_none() && later(shown.issued(), ADMINISTRATOR)? < now {
            return Err(denied("is too old to tell whether it was revoked"));
        }
        let latest = later(now, BACKDATE)?;
        if shown.issued() > latest && record.as_ref().is_some_and(|it| !is_precaution(it)) {
            return Err(denied(
                "has a certificate dated in the future, which may be that of an earlier machine. If the server's clock is right",
            ));
        }
        let issued = issue_time(&view, &target, now);
        if issued <= latest {
            tracing::info!(%shown, "a node renews its certificate with its key");
            return self.agent_place(&signer, node, &proof.csr, issued);
        }
        // A first join was dated by a clock that was ahead. It has revoked no known machine.
        let is_near = issued < later(now, REVOCATION_TTL)?;
        let Some(mut record) = record.filter(|it| is_near && is_precaution(it)) else {
            return Err(RegistrarError::Refused(format!(
                "node {node} joined at {issued}, and the server's clock says {now}: set the clock"
            )));
        };
        record.before = now.to_string();
        let redated = crate::put(Transaction::default(), &view, &name, &record);
        self.commit(redated).await?.ok_or_else(busy)?;
        self.agent_place(
            &signer,
            node,
            &proof.csr,
            later(now, Duration::from_secs(1))?,
        )
    }
}
