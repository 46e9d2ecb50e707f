//! The store during one term of leadership.

use crate::runner::Runner;
use futures::future::BoxFuture;
use pontoon_api::{Revision, Term};
use pontoon_objects::{Draft, Request, Start, Stop, VerbError};
use pontoon_state::apply::History;
use pontoon_state::replica::{MemberStatus, Trouble};
use pontoon_state::{
    Command, Leadership, Outcome, ProposeError, ReadError, Replica, View, Watch, WatchEnd,
};
use std::sync::Arc;

/// A [`Replica`] that stamps each transaction with its term. Only the runner makes one.
///
/// Its [`Replica::read`] also proves that the term has not ended. Effects outside the store have no
/// fence, so a task chooses what to remove there, then reads, and then removes only that.
#[derive(Clone)]
pub struct Fenced {
    runner: Runner,
    term: Term,
}

/// A write that is done.
#[derive(Debug)]
pub struct Written<T> {
    /// What the last draft gave.
    pub result: T,
    /// Of the transaction, or of the view if nothing was written.
    pub revision: Revision,
}

impl Fenced {
    pub(crate) const fn new(runner: Runner, term: Term) -> Self {
        Self { runner, term }
    }

    /// The only term in which its writes commit.
    pub const fn term(&self) -> Term {
        self.term
    }

    /// For code that any server runs. Its caller must fence each request.
    pub fn writer(&self) -> pontoon_objects::Writer {
        self.runner.writer.clone()
    }

    /// [`pontoon_objects::Writer::write`] in this term.
    pub async fn write<T: Send>(
        &self,
        request: Request,
        start: Start,
        mut step: impl FnMut(&mut Draft<'_>) -> Result<T, Stop> + Send,
    ) -> Result<Written<T>, VerbError> {
        let mut last = None;
        let mut step = |draft: &mut Draft<'_>| step(draft).map(|result| last = Some(result));
        let revision = self.write_erased(request, start, &mut step).await?;
        let result = last.expect("a write that is done was drafted");
        Ok(Written { result, revision })
    }

    /// It is not generic, so that the writer is compiled once for all tasks.
    fn write_erased<'a>(
        &'a self,
        mut request: Request,
        start: Start,
        step: &'a mut (dyn FnMut(&mut Draft<'_>) -> Result<(), Stop> + Send),
    ) -> BoxFuture<'a, Result<Revision, VerbError>> {
        request.fence = Some(self.term);
        let written = self.runner.writer.write(request, start, step);
        Box::pin(futures::TryFutureExt::map_ok(written, |done| done.revision))
    }
}

#[async_trait::async_trait]
impl Replica for Fenced {
    async fn submit(&self, command: Command) -> Result<Outcome, ProposeError> {
        let Command::Transact(transaction) = command else {
            let why = "only a transaction can be fenced";
            return Err(ProposeError::Unavailable(why.into()));
        };
        let fenced = transaction.fenced(self.term);
        self.runner.replica.propose(fenced).await
    }

    async fn read(&self) -> Result<Arc<View>, ReadError> {
        let view = self.runner.replica.read().await?;
        if self.leadership().term != self.term {
            return Err(ReadError("another server leads".into()));
        }
        Ok(view)
    }

    fn view(&self) -> Arc<View> {
        self.runner.replica.view()
    }

    async fn reached(&self, revision: Revision) -> Option<Arc<View>> {
        self.runner.replica.reached(revision).await
    }

    fn watch(&self, after: Revision) -> Result<Watch, WatchEnd> {
        self.runner.replica.watch(after)
    }

    fn history(&self) -> Arc<dyn History> {
        self.runner.replica.history()
    }

    fn leadership(&self) -> Leadership {
        self.runner.replica.leadership()
    }

    async fn leadership_changed(&self, known: Leadership) -> Leadership {
        self.runner.replica.leadership_changed(known).await
    }

    fn members(&self) -> Vec<MemberStatus> {
        self.runner.replica.members()
    }

    fn applied_index(&self) -> u64 {
        self.runner.replica.applied_index()
    }

    fn trouble(&self) -> Option<Trouble> {
        self.runner.replica.trouble()
    }
}
