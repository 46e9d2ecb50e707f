//! list: a collection at one revision, in pages.
//!
//! All pages of a list show the revision of the first. Where a view of it is no longer kept, the store's history
//! answers; where that is compacted too, the client gets 410 and a token to go on from the present.

use super::Verbs;
use super::get::{blocking, past};
use super::items::{Deferred, Items, most_held};
use crate::authorize::selecting;
use crate::error::{VerbError, bad_request};
use crate::limits::HISTORY_PAGE;
use crate::request::{Caller, Freshness, ListOptions, Target, Verb};
use crate::selection::Selection;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pontoon_api::Revision;
use pontoon_state::apply::PastError;
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{Key, Object, View};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// One page.
#[derive(Debug)]
pub struct Listed {
    /// The revision of the whole list.
    pub revision: Revision,
    /// The page's objects, in the order of keys.
    pub objects: Vec<Arc<Object>>,
    /// How to get the next page; `None` on the last.
    pub token: Option<String>,
    /// Objects not yet given; `None` when a selector makes it unknown, or on the last page.
    pub remaining: Option<u64>,
}

/// As [`Listed`], with objects that are unpacked as they are taken.
pub(crate) struct Listing {
    pub revision: Revision,
    pub items: Items,
    pub token: Option<String>,
    pub remaining: Option<u64>,
}

/// What a continue token says. Opaque to clients.
#[derive(Debug, Serialize, Deserialize)]
struct Token {
    /// The list's revision; 0 goes on from the present ("inconsistent" continuation).
    rv: u64,
    /// Namespace of the last object given.
    ns: String,
    /// Its name.
    name: String,
    /// Objects that were left behind it, when known.
    left: Option<u64>,
}

impl Token {
    fn encode(&self) -> String {
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).expect("a token of plain members encodes"))
    }

    fn decode(text: &str) -> Result<Self, VerbError> {
        let invalid = |error: String| bad_request(format!("continue key is not valid: {error}"));
        let bytes = URL_SAFE_NO_PAD
            .decode(text)
            .map_err(|error| invalid(error.to_string()))?;
        serde_json::from_slice(&bytes).map_err(|error| invalid(error.to_string()))
    }
}

/// Where a page is read from.
enum Source {
    View(Arc<View>),
    Past(Revision),
}

/// How much fits on a page.
#[derive(Debug, Clone, Copy)]
struct Limit {
    count: usize,
    bytes: usize,
}

#[derive(Default)]
struct Page {
    objects: Vec<Arc<Object>>,
    /// What follows `objects`.
    deferred: Option<Deferred>,
    bytes: usize,
    more: bool,
}

impl Page {
    /// Adds an object; `false` when the page is full without it.
    fn take(&mut self, object: Arc<Object>, limit: Limit) -> bool {
        let heavy =
            !self.objects.is_empty() && self.bytes.saturating_add(object.json.len()) > limit.bytes;
        if heavy || self.objects.len() == limit.count {
            self.more = true;
            return false;
        }
        self.bytes += object.json.len();
        self.objects.push(object);
        true
    }
}

const EXPIRED_TOKEN: &str = "The provided continue parameter is too old to display a consistent list result. You can \
start a new list without the continue parameter, or use the continue token in this response to retrieve the remainder of \
the results. Continuing with the provided token results in an inconsistent list - objects that were created, modified, or \
deleted between the time the first chunk was returned and now may show up in the list.";

impl Verbs {
    /// A page of a collection.
    ///
    /// # Errors
    /// 400, 403, 410 when the revision is forgotten, 504 when it is not reached.
    pub async fn list(
        &self,
        caller: &Caller,
        target: &Target,
        options: &ListOptions,
    ) -> Result<Listed, VerbError> {
        let listing = self.listing(caller, target, options).await?;
        Ok(Listed {
            revision: listing.revision,
            objects: listing.items.collect(),
            token: listing.token,
            remaining: listing.remaining,
        })
    }

    /// As [`Verbs::list`], for a page that no limit in bytes bounds.
    pub(crate) async fn listing(
        &self,
        caller: &Caller,
        target: &Target,
        options: &ListOptions,
    ) -> Result<Listing, VerbError> {
        self.permit_selected(caller, Verb::List, target, &options.selection)
            .await?;
        self.list_permitted(caller, Verb::List, target, options)
            .await
    }

    /// A page for a caller who has the right to `verb` at present.
    pub(super) async fn list_permitted(
        &self,
        caller: &Caller,
        verb: Verb,
        target: &Target,
        options: &ListOptions,
    ) -> Result<Listing, VerbError> {
        let pinned = if options.token.is_some() || matches!(options.freshness, Freshness::Exact(_))
        {
            self.pin_namespace(caller, &selecting(verb, target, &options.selection))
        } else {
            None
        };
        let listing = match super::usage::measured(target) {
            Some(measured) => Box::pin(self.list_usage(&measured, options)).await?,
            None => self.list_unchecked(target, options).await?,
        };
        if let Some(pinned) = pinned {
            self.check_namespace(&pinned, listing.revision).await?;
        }
        Ok(listing)
    }

    pub(super) async fn list_unchecked(
        &self,
        target: &Target,
        options: &ListOptions,
    ) -> Result<Listing, VerbError> {
        let token = options.token.as_deref().map(Token::decode).transpose()?;
        // A page begins where its token says, and the caller's right is for the target alone.
        if token
            .as_ref()
            .zip(target.scope())
            .is_some_and(|(token, own)| token.ns != own)
        {
            return Err(bad_request(
                "the continue token is from a list of another namespace",
            ));
        }
        let source = self.source(token.as_ref(), options.freshness).await?;
        let after = token
            .as_ref()
            .map(|token| Key::new(&target.kind.storage(), &token.ns, &token.name));
        let limit = Limit {
            count: options.limit.unwrap_or(usize::MAX),
            bytes: options.bytes,
        };
        let (revision, page) = match &source {
            Source::View(view) => (
                view.revision(),
                page_of_view(view, target, &options.selection, after.as_ref(), limit),
            ),
            Source::Past(revision) => {
                let page = self
                    .page_of_past(target, &options.selection, after, limit, *revision)
                    .await?;
                let page = page.map_err(|error| match (error, &token) {
                    (PastError::Compacted(_), Some(token)) => expired(token),
                    (error, _) => past(error),
                })?;
                (*revision, page)
            }
        };
        let remaining = left(&source, target, &options.selection, token.as_ref(), &page);
        let next = page
            .more
            .then(|| next_token(revision, &page, remaining))
            .flatten();
        if let (Some(_), Source::View(view)) = (&next, &source) {
            self.pages.keep(view);
        }
        Ok(Listing {
            revision,
            token: next,
            remaining: remaining.filter(|_| page.more),
            items: self.items(target, &options.selection, page).await?,
        })
    }

    /// All selected objects of a view.
    pub(super) async fn selected(
        &self,
        view: &Arc<View>,
        target: &Target,
        selection: &Selection,
    ) -> Result<Items, VerbError> {
        let limit = Limit {
            count: usize::MAX,
            bytes: usize::MAX,
        };
        let page = page_of_view(view, target, selection, None, limit);
        self.items(target, selection, page).await
    }

    async fn items(
        &self,
        target: &Target,
        selection: &Selection,
        page: Page,
    ) -> Result<Items, VerbError> {
        let mut objects = page.objects;
        self.show(target, &mut objects).await?;
        if selection.awaits_conversion(target) {
            objects.retain(|object| selection.matches(&*target.kind, object));
        }
        Ok(Items::new(objects, page.deferred))
    }

    async fn source(
        &self,
        token: Option<&Token>,
        freshness: Freshness,
    ) -> Result<Source, VerbError> {
        let revision = match (token, freshness) {
            (Some(token), _) if token.rv == 0 => {
                return Ok(Source::View(self.replica.read().await?));
            }
            (Some(token), _) => Revision(token.rv),
            (None, Freshness::Exact(revision)) => revision,
            (None, freshness) => return Ok(Source::View(self.view(freshness).await?)),
        };
        // A client that asks again and again must not hold an old view for ever.
        if revision >= self.replica.view().compacted()
            && let Some(view) = self.pages.at(revision)
        {
            return Ok(Source::View(view));
        }
        let view = self.reached(revision).await?;
        if view.revision() == revision || seeded::makes(Bug::PageOfPresent) {
            return Ok(Source::View(view));
        }
        // A list shows whole transactions, and reports the revision that it shows. A compacted
        // revision fails when its page is read.
        let history = self.replica.history();
        let span = blocking(move || history.span(revision)).await?;
        Ok(Source::Past(
            span.map_or(revision, |it| it.state_at(revision)),
        ))
    }

    /// The outer error is of a read that did not finish, and the inner one is the store's answer.
    async fn page_of_past(
        &self,
        target: &Target,
        selection: &Selection,
        mut after: Option<Key>,
        limit: Limit,
        revision: Revision,
    ) -> Result<Result<Page, PastError>, VerbError> {
        let mut page = Page::default();
        loop {
            let (history, from) = (self.replica.history(), after.clone());
            let (resource, scope) = (target.kind.storage(), target.scope().map(str::to_owned));
            let read = move || {
                history.list_at(
                    &resource,
                    scope.as_deref(),
                    from.as_ref(),
                    HISTORY_PAGE,
                    revision,
                )
            };
            let found = match blocking(read).await? {
                Ok(found) => found,
                Err(error) => return Ok(Err(error)),
            };
            let last = found.len() < HISTORY_PAGE;
            after = found.last().map(|object| object.key.clone());
            for object in found
                .into_iter()
                .filter(|object| selection.matches(&*target.kind, object))
            {
                if !page.take(object, limit) {
                    return Ok(Ok(page));
                }
            }
            if last {
                return Ok(Ok(page));
            }
        }
    }
}

fn page_of_view(
    view: &Arc<View>,
    target: &Target,
    selection: &Selection,
    after: Option<&Key>,
    limit: Limit,
) -> Page {
    let mut page = Page::default();
    let resource = target.kind.storage();
    let mut selected = selection.select(view, target, &resource, after).fuse();
    // A limit in bytes needs the size of each object, and bounds the memory itself.
    let held = match limit.bytes {
        usize::MAX => most_held(&resource),
        _ => usize::MAX,
    };
    for stored in selected.by_ref().take(held) {
        if !page.take(stored.object(), limit) {
            return page;
        }
    }
    let rest = selected.by_ref().take(limit.count - page.objects.len());
    page.deferred = Deferred::new(view, target, selection, &rest.collect::<Vec<_>>());
    page.more = selected.next().is_some();
    page
}

/// How many objects are behind this page.
fn left(
    source: &Source,
    target: &Target,
    selection: &Selection,
    token: Option<&Token>,
    page: &Page,
) -> Option<u64> {
    if !selection.is_everything() {
        return None;
    }
    let before = match (token, source) {
        (Some(token), _) => token.left?,
        (None, Source::View(view)) => {
            u64::try_from(view.count(&target.kind.storage(), target.scope())).unwrap_or(u64::MAX)
        }
        (None, Source::Past(_)) => return None,
    };
    let given = page.objects.len() + page.deferred.as_ref().map_or(0, |it| it.count);
    Some(before.saturating_sub(u64::try_from(given).unwrap_or(u64::MAX)))
}

fn next_token(revision: Revision, page: &Page, left: Option<u64>) -> Option<String> {
    let key = match &page.deferred {
        Some(deferred) => &deferred.last,
        None => &page.objects.last()?.key,
    };
    Some(
        Token {
            rv: revision.0,
            ns: key.namespace.to_string(),
            name: key.name.to_string(),
            left,
        }
        .encode(),
    )
}

fn expired(token: &Token) -> VerbError {
    let onward = Token {
        rv: 0,
        ns: token.ns.clone(),
        name: token.name.clone(),
        // Kubernetes calls the count an estimate.
        left: token.left,
    };
    VerbError::Expired {
        message: EXPIRED_TOKEN.into(),
        token: Some(onward.encode()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_token_is_read_as_it_was_written(rv: u64, ns in ".{0,20}", name in ".{0,20}", left: Option<u64>) {
            let read = Token::decode(&Token { rv, ns: ns.clone(), name: name.clone(), left }.encode()).unwrap();
            prop_assert_eq!((read.rv, read.ns, read.name, read.left), (rv, ns, name, left));
        }

        #[test]
        fn no_token_makes_the_parser_panic(text in ".{0,100}") {
            let _ = Token::decode(&text);
        }
    }
}
