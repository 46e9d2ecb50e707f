//! What a call of `Objects` asks for, as far as flow control must know before the call is worked on.

use crate::gates::{Ticket, memory_of_json};
use crate::request::Caller;
use crate::server::ApiServer;
use pontoon_objects::rbac::Request;
use pontoon_wire::internal::pontoon::v1 as wire;

/// A call with its flow.
pub(super) struct Demand {
    pub(super) ticket: Ticket,
    /// About the bytes that its objects take when they are decoded.
    pub(super) memory: usize,
}

/// The message of a call.
pub(super) trait Call {
    fn request(&self) -> Request<'_>;

    fn memory(&self) -> usize {
        0
    }

    fn demand(&self, server: &ApiServer, caller: &Caller) -> Demand {
        Demand {
            ticket: Ticket::new(server, &caller.identity, &self.request()),
            memory: self.memory(),
        }
    }
}

fn request<'a>(verb: &'a str, target: Option<&'a wire::Target>) -> Request<'a> {
    let nothing = Request {
        verb,
        ..Request::default()
    };
    target.map_or(nothing, |target| Request {
        group: &target.group,
        resource: &target.resource,
        subresource: &target.subresource,
        namespace: &target.namespace,
        name: &target.name,
        ..nothing
    })
}

macro_rules! calls {
    ($($message:ident $verb:literal $($json:ident)?;)*) => {$(
        impl Call for wire::$message {
            fn request(&self) -> Request<'_> {
                request($verb, self.target.as_ref())
            }

            $(fn memory(&self) -> usize {
                memory_of_json(&self.$json)
            })?
        }
    )*};
}

calls! {
    GetRequest "get";
    ListRequest "list";
    DeleteRequest "delete";
    CreateRequest "create" json;
    UpdateRequest "update" json;
    PatchRequest "patch" patch;
}

/// It names no resource, so only rules for all resources match it.
impl Call for wire::ApplyRequest {
    fn request(&self) -> Request<'_> {
        Request {
            verb: "patch",
            namespace: &self.default_namespace,
            ..Request::default()
        }
    }

    fn memory(&self) -> usize {
        self.objects.iter().map(|json| memory_of_json(json)).sum()
    }
}

impl Call for wire::ApplySetRequest {
    fn request(&self) -> Request<'_> {
        Request {
            verb: "patch",
            namespace: &self.namespace,
            ..Request::default()
        }
    }

    fn memory(&self) -> usize {
        self.objects.iter().map(|json| memory_of_json(json)).sum()
    }
}
