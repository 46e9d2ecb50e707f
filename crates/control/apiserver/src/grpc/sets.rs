//! `pontoon.v1.Sets`.

use super::convert::{caller, options};
use super::objects::{documents, outcome};
use super::{Answer, Front};
use crate::error::{VerbError, bad_request};
use crate::request::Caller;
use crate::verbs::apply::culprit;
use crate::verbs::apply::set::{Leftover, Pruning, Set};
use crate::verbs::managed_by;
use pontoon_wire::OBJECT_INDEX_TRAILER;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::sets_server::Sets;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl Sets for Front {
    async fn apply(
        &self,
        request: Request<wire::ApplySetRequest>,
    ) -> Answer<wire::ApplySetResponse> {
        let caller = caller(&request)?;
        let work = self.in_turn(&caller, request.into_inner(), Self::write_set);
        answer(culprit::of(work).await)
    }
}

impl Front {
    async fn write_set(
        &self,
        caller: &Caller,
        request: wire::ApplySetRequest,
    ) -> Result<wire::ApplySetResponse, VerbError> {
        if request.objects.is_empty() {
            return Err(bad_request("a set needs at least one object"));
        }
        let pruning = if request.prune {
            Pruning::All
        } else {
            Pruning::Parts
        };
        let set = Set::new(&request.namespace, &request.name, pruning)?;
        let (manager, options) = options(request.options)?;
        let (verbs, namespace) = (&self.verbs, &request.namespace);
        let _turn = verbs.turn_to_apply(&request.objects).await;
        let documents = documents(&request.objects)?;
        let (mut planned, leftovers) = if request.plan {
            let work = verbs.plan_set(caller, documents, namespace, &options, Some(&set));
            managed_by(manager, Box::pin(work)).await?
        } else {
            let work = verbs.apply_set(caller, documents, namespace, &options, Some(&set));
            managed_by(manager, Box::pin(work)).await?
        };
        verbs.conceal(&caller.identity, &mut planned.forecast);
        let mut outcome = outcome(planned);
        if !request.plan && !options.dry_run {
            super::applied::fit(&mut outcome.results);
        }
        Ok(wire::ApplySetResponse {
            outcome: Some(outcome),
            leftovers: leftovers.into_iter().map(leftover).collect(),
        })
    }
}

/// The answer to an apply. A refusal names its object in a trailer.
pub(super) fn answer<T>((result, culprit): (Result<T, Status>, Option<usize>)) -> Answer<T> {
    result.map(Response::new).map_err(|mut status| {
        if let Some(index) = culprit {
            status
                .metadata_mut()
                .insert(OBJECT_INDEX_TRAILER, index.into());
        }
        status
    })
}

fn leftover(leftover: Leftover) -> wire::Leftover {
    let descriptor = leftover.target.descriptor();
    wire::Leftover {
        api_version: descriptor.api_version(),
        kind: descriptor.kind.to_owned(),
        namespace: leftover.target.namespace,
        name: leftover.target.name,
        kept_because: leftover.kept_because.unwrap_or_default().to_owned(),
        warnings: leftover.warnings,
    }
}
