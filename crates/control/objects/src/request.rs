//! What stays the same while a write is made again and again.

use crate::admission::Review;
use crate::choices::Choices;
use crate::history::Attribution;
use crate::services::ServiceAddresses;
use crate::{Answer, Question, Stop, VerbError};
use jiff::Timestamp;
use pontoon_api::Term;
use pontoon_state::{Key, RequestTag};
use pontoon_world::{Entropy, World};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// Who asks: Kubernetes' `UserInfo`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct User {
    /// Such as `system:serviceaccount:default:web`.
    pub name: String,
    /// All groups of the user.
    pub groups: Vec<String>,
    /// Empty for most users.
    pub uid: String,
    /// What else the authenticator knows.
    pub extra: BTreeMap<String, Vec<String>>,
}

/// Where a write comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A request at the API.
    Client,
    /// A controller. It has all rights, and passes admission as a client does. Only its Events skip
    /// policies and webhooks.
    Controller,
    /// The server itself, for a node or a forecast. Policies and webhooks are not asked, so a
    /// webhook that is down cannot take nodes with it.
    Server,
}

/// An admission step that the embedding program brings. It has no object for a deletion.
pub type Plugin =
    Box<dyn Fn(&Review<'_>, Option<&mut Value>) -> Result<(), VerbError> + Send + Sync>;

/// Gives the user that a certificate request names, or what is wrong with the request.
pub type SubjectOf = fn(&[u8]) -> Result<User, String>;

/// One request to write, with its time, its random choices and the answers of webhooks.
pub struct Request {
    /// Who asks.
    pub user: User,
    /// Where it comes from.
    pub origin: Origin,
    /// The name under which managed fields list it.
    pub manager: String,
    /// When it began.
    pub now: Timestamp,
    /// Do everything but store.
    pub dry_run: bool,
    /// Set when it must not be done twice.
    pub tag: Option<RequestTag>,
    /// The term in which a controller planned it.
    pub fence: Option<Term>,
    /// The W3C `traceparent`; may be empty.
    pub trace: String,
    /// Where services get their addresses. A request that makes none may lack it.
    pub addresses: Option<ServiceAddresses>,
    /// Where nodes get their pod ranges. No node has an address there outside its own range.
    pub pod_network: Option<ipnet::Ipv4Net>,
    /// Reads whom a certificate request in PEM names. Without it only the signer checks that.
    pub subject_of: Option<SubjectOf>,
    /// A further step of admission.
    pub plugin: Option<Plugin>,
    /// Takes the key and the value of an annotation for the audit log.
    pub audit: Option<fn(String, String)>,
    /// All objects of an apply as they were sent. One of them may refer to another.
    pub brought: BTreeMap<Key, Arc<Value>>,
    /// Set when the history is to have its writes.
    pub attribution: Option<Attribution>,
    pub(crate) choices: Choices,
    pub(crate) answers: HashMap<Question, Answer>,
}

impl User {
    /// The user that Kubernetes' controller of this name writes as. Policies name such users.
    #[must_use]
    pub fn controller(name: &str) -> Self {
        let groups = [
            "system:serviceaccounts",
            "system:serviceaccounts:kube-system",
            "system:authenticated",
        ];
        Self {
            name: format!("system:serviceaccount:kube-system:{name}"),
            groups: groups.map(str::to_owned).into(),
            ..Self::default()
        }
    }

    /// Whether the user is in a group.
    #[must_use]
    pub fn in_group(&self, group: &str) -> bool {
        self.groups.iter().any(|found| found == group)
    }
}

impl Request {
    /// A request that begins at this moment.
    #[must_use]
    pub fn new(user: User, origin: Origin, world: &World) -> Self {
        Self {
            user,
            origin,
            manager: "pontoon".to_owned(),
            now: world.now(),
            dry_run: false,
            tag: None,
            fence: None,
            trace: String::new(),
            addresses: None,
            pod_network: None,
            subject_of: None,
            plugin: None,
            audit: None,
            brought: BTreeMap::new(),
            attribution: None,
            choices: Choices::new(world.clone()),
            answers: HashMap::new(),
        }
    }

    /// A request of the controller with this name.
    #[doc(hidden)]
    pub fn of_controller(name: &str, origin: Origin, world: &World) -> Self {
        let mut request = Self::new(User::controller(name), origin, world);
        // Tools that ignore the fields of controllers know them by Kubernetes' names.
        request.manager = "kube-controller-manager".into();
        request
    }

    /// Random numbers that come again in the same order when the write is made again.
    #[must_use]
    pub fn entropy(&self) -> &dyn Entropy {
        &self.choices
    }

    /// The answer of a webhook.
    ///
    /// # Errors
    /// [`Stop::Ask`] while there is none. The write is made again when it has come.
    pub fn ask(&self, question: Question) -> Result<Answer, Stop> {
        match self.answers.get(&question) {
            Some(answer) => Ok(answer.clone()),
            None => Err(Stop::Ask(vec![question])),
        }
    }
}
