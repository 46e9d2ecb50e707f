//! The web console: a client of the API that serves pages. It has no accounts and no store, and
//! makes every request with the rights of the user who looks.
//!
//! One thread accepts connections. On a server, each team's tabs then run on a thread of that team.
//!
//! A page is a synchronous function of what the user's cache holds.
//! What the cache lacks is fetched in the background, and the page is then made again. So no page
//! waits for a large list.
//!
//! # Addresses
//!
//! | path | page | query |
//! |---|---|---|
//! | `/` | overview | |
//! | `/search` | objects and kinds by name | `q` |
//! | `/kinds` | all kinds | |
//! | `/r/TYPE` | a list; `TYPE` is such as `pods` or `deployments.apps` | `q`, `labels`, `fields`, `sort` (a heading; `-` before it reverses), `page` |
//! | `/r/TYPE/NAMESPACE/NAME` | an object; `NAMESPACE` is `-` if it has none | `hours` |
//! | the same with `/yaml`, `/edit`, `/edit-yaml`, `/history` | | |
//! | the same with `/logs` | | `q`, `hours`, `pod`, `container`, `previous`; `from`, `to` (RFC 3339); `before`, `after`, `around` (Unix nanoseconds), `mark` |
//! | the same with `/shell` | | `container` |
//! | `/history`, `/history/REVISION` | changes | `user` |
//! | `/apply` | a form for manifests | |
//!
//! `ns` chooses the namespace on every page. A `GET` of any of these gives the same frame, without
//! data of the cluster. `/assets/` has the script and the styles.
//!
//! # Signing in
//!
//! `POST /sign-in` takes JSON with the field `step`. It answers with 200, and `error` on failure.
//!
//! | `step` | fields | answer |
//! |---|---|---|
//! | `form` | | `html` |
//! | `code` | `code`, from the link's `#code=` | `token` |
//! | `link` | | nothing; the terminal gets a new link |
//! | `authorize` | | `url`, `state`, `verifier` |
//! | `exchange` | `code`, `verifier` | `token`, `refresh`, `seconds` |
//! | `refresh` | `refresh` | the same |
//! | `leave` | `token` | nothing |
//!
//! # The socket
//!
//! Each tab has a WebSocket to `/socket`, with the subprotocols `pontoon` and `token.BASE64URL`.
//! Messages are JSON with the field `type`. Both this and `/sign-in` need the console's `Origin`.
//!
//! | from the script | fields | meaning |
//! |---|---|---|
//! | `open` | `url`, `visit` | show this page; `visit` is a number that its messages repeat |
//! | `ask` | `fields` | a form of the page; the field `do` names the action |
//! | `confirm` | `id` | run what the dialog showed |
//! | `attach` | | start the page's log or shell |
//! | `download` | | send all lines of the page's log |
//! | `input`, `resize` | `text`; `columns`, `rows` | for the shell |
//! | `token` | `token` | a renewed token |
//!
//! | from the server | fields | meaning |
//! |---|---|---|
//! | `page` | `visit`, `title`, `cluster`, `namespace`, `nav`, `parts`, `complete` | again after each change; `complete` once all its data has come |
//! | `dialog` | `html` | a question, or a failure |
//! | `done` | `visit`, `id`, `text`, `go` | an action succeeded; `go` is null or the next page |
//! | `lines` | `visit`, `lines` | each is `[NANOSECONDS, SOURCE, [[CLASSES, TEXT]]]`; a note has no source; `{earlier, later}` ends a page |
//! | `chunk`, `downloaded` | `visit`, `text`; `problem` | of a download |
//! | `output`; `waiting`, `ended` | `visit`, `data` in base64; `text` | of the shell |
//! | `pulse` | `trouble` | every few seconds; null while the cluster answers |
//! | `refused` | `text` | the token does not count |
//!
//! A page's HTML is its `parts` joined. A number stands for the part at that place in the visit's
//! last message, and `nav` is null if it has not changed.
//!
//! The script merges a page into the document, and leaves elements with `data-keep` alone. `main`
//! has `aria-busy="false"` once the page is complete.

mod acknowledge;
mod action;
mod cache;
mod command;
mod compat;
mod consequences;
mod debug;
mod delta;
mod dialog;
mod edit;
mod forward;
mod index;
mod limits;
mod logs;
mod metered;
mod oidc;
mod pages;
mod problem;
mod references;
mod route;
mod row;
mod server;
mod shell;
mod sign_in;
mod tab;
mod team;
mod user;
mod values;
mod view;
mod widgets;

/// What the programs need, and no release promises.
#[doc(hidden)]
pub mod internal {
    pub use crate::command::run;
    pub use crate::server::serve_team;
}

pub use command::command;
#[allow(deprecated)]
pub use compat::{run, serve_team};
pub use oidc::Provider;
pub use server::{USER_AGENT, serve_own};
