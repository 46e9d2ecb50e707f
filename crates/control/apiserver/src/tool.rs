//! The program that sends a request, and which run of it: what the history groups writes by.
//!
//! kubectl names its run and its command in headers (KEP-859). Pontoon's CLI has a session in its
//! user agent. Helm names nothing, but sends all requests of a run over one connection. All this is
//! the client's own word, so it gives no right, and only ever groups the writes of one user.

use crate::limits::TOOL_TEXT_BYTES;
use crate::verbs::manager::of_user_agent;
use http::header::USER_AGENT;
use http::{HeaderValue, Request};
use pontoon_objects::User;
use pontoon_objects::history::Attribution;
use pontoon_state::journal::Author;
use pontoon_world::World;
use tokio::task::futures::TaskLocalFuture;

tokio::task_local! {
    static TOOL: Tool;
}

/// What a request says of its sender. It is read only when the request writes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tool {
    agent: Option<HeaderValue>,
    session: Option<HeaderValue>,
    command: Option<HeaderValue>,
    /// A random number of the connection.
    connection: Option<u64>,
    /// A random number of a request that writes several times.
    request: Option<u64>,
}

impl Tool {
    pub(crate) fn of<B>(request: &Request<B>, connection: Option<u64>) -> Self {
        let headers = request.headers();
        let is_apply = matches!(
            request.uri().path(),
            "/pontoon.v1.Objects/Apply" | "/pontoon.v1.Sets/Apply"
        );
        let apply = is_apply.then_some(HeaderValue::from_static("apply"));
        Self {
            agent: headers.get(USER_AGENT).cloned(),
            session: headers.get("kubectl-session").cloned(),
            command: headers.get("kubectl-command").cloned().or(apply),
            connection,
            request: None,
        }
    }

    /// The tool of the running request.
    pub(crate) fn current() -> Self {
        TOOL.try_with(Self::clone).unwrap_or_default()
    }

    /// Whether it says that it is Pontoon's command or console.
    pub(crate) fn is_pontoon(&self) -> bool {
        let name = of_user_agent(text(self.agent.as_ref()));
        ["pontoon", "pontoon-console"].contains(&name.as_str())
    }

    /// The same, with all writes of the request as one change.
    pub(crate) fn in_one_run(mut self, world: &World) -> Self {
        self.request = Some(world.entropy().u64());
        self
    }

    pub(crate) fn scope<F: Future>(self, work: F) -> TaskLocalFuture<Self, F> {
        TOOL.scope(self, work)
    }

    /// Under whose name the history lists the writes of the running request.
    pub(crate) fn attribution(user: &User, now: jiff::Timestamp) -> Option<Attribution> {
        let of = |tool: &Self| tool.attribute(user, now);
        TOOL.try_with(of).unwrap_or_else(|_| of(&Self::default()))
    }

    fn attribute(&self, user: &User, now: jiff::Timestamp) -> Option<Attribution> {
        let (agent, mut author) = (text(self.agent.as_ref()), Author::default());
        author.time = now.as_millisecond();
        author.user.clone_from(&user.name);
        author.tool = of_user_agent(agent);
        author.tool.make_ascii_lowercase();
        text(self.command.as_ref()).clone_into(&mut author.command);
        let in_agent = || Some(agent.split_once("(session ")?.1.split_once(')')?.0);
        let named = Some(text(self.session.as_ref())).filter(|it| !it.is_empty());
        let named = named.or_else(in_agent);
        let connection = self.connection.filter(|_| author.tool == "helm");
        let is_run_by_people = named.is_some() || matches!(&*author.tool, "helm" | "kubectl");
        author.session = match (named, connection.or(self.request)) {
            (Some(named), _) => named.to_owned(),
            (None, Some(number)) => format!("{number:x}"),
            (None, None) => String::new(),
        };
        Attribution::of(user, author, is_run_by_people)
    }
}

fn text(header: Option<&HeaderValue>) -> &str {
    let text = header.and_then(|it| it.to_str().ok()).unwrap_or("");
    &text[..text.floor_char_boundary(TOOL_TEXT_BYTES)]
}
