//! The calls of `calls.proto` as the JSON that programs up to 0.2.0 send through `Tell`.

use crate::current::node::v1::deployment_activity::Activity;
use crate::current::node::v1::peer_path::{Answers, Reach};
use crate::current::node::v1::{
    Accepted, AccessDecision, AccessReview, ClockReport, DeploymentActivity, DeviceCount,
    DeviceReport, OriginsRequest, PathReport, PeerPath, PodOrigin, PodOrigins, PodReference,
    ServerTime, SleepReport, TrustReport,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use tonic::Status;

/// A message that can be the body of a `Note`.
pub trait NoteBody: Sized {
    type Json: Serialize + DeserializeOwned;

    fn into_json(self) -> Self::Json;

    fn from_json(json: Self::Json) -> Self;

    fn into_body(self) -> Bytes {
        let json = serde_json::to_vec(&self.into_json());
        json.expect("plain data can always be written").into()
    }

    /// # Errors
    /// `INVALID_ARGUMENT`. It quotes nothing, because a body may hold a token.
    fn from_body(body: &[u8]) -> Result<Self, Status> {
        serde_json::from_slice(body)
            .map(Self::from_json)
            .map_err(|error| {
                Status::invalid_argument(format!(
                    "the note cannot be read at column {}",
                    error.column()
                ))
            })
    }
}

/// A request that has a topic.
pub trait NoteCall: NoteBody {
    const TOPIC: &'static str;
}

macro_rules! topics {
    ($($request:ty => $topic:literal,)*) => {
        $(impl NoteCall for $request {
            const TOPIC: &'static str = $topic;
        })*
    };
}

topics! {
    AccessReview => "access",
    ClockReport => "clock",
    DeviceReport => "devices",
    OriginsRequest => "origins",
    PathReport => "paths",
    SleepReport => "sleep",
    TrustReport => "authorities",
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PathJson {
    Pods,
    Machine,
    LostMillis(u64),
}

#[derive(Serialize, Deserialize)]
pub enum ActivityJson {
    Used(u32),
    Idle(i64),
}

#[derive(Serialize, Deserialize)]
pub struct OriginJson {
    namespace_uid: String,
    name: String,
    labels: BTreeMap<String, String>,
    owners: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub struct ReviewJson {
    certificate: Option<Vec<u8>>,
    token: Option<String>,
    path: String,
}

#[derive(Serialize, Deserialize)]
pub struct DecisionJson {
    code: u32,
    message: String,
}

impl NoteBody for Accepted {
    type Json = ();

    fn into_json(self) {}

    fn from_json((): Self::Json) -> Self {
        Self {}
    }
}

impl NoteBody for ClockReport {
    type Json = Option<i64>;

    fn into_json(self) -> Self::Json {
        self.ahead_seconds
    }

    fn from_json(ahead_seconds: Self::Json) -> Self {
        Self { ahead_seconds }
    }
}

impl NoteBody for ServerTime {
    type Json = i64;

    fn into_json(self) -> Self::Json {
        self.unix_seconds
    }

    fn from_json(unix_seconds: Self::Json) -> Self {
        Self { unix_seconds }
    }
}

impl NoteBody for TrustReport {
    type Json = String;

    fn into_json(self) -> Self::Json {
        self.digest
    }

    fn from_json(digest: Self::Json) -> Self {
        Self { digest }
    }
}

impl NoteBody for DeviceReport {
    type Json = BTreeMap<String, [u32; 2]>;

    fn into_json(self) -> Self::Json {
        let devices = self.devices.into_iter();
        devices
            .map(|(name, it)| (name, [it.capacity, it.allocatable]))
            .collect()
    }

    fn from_json(json: Self::Json) -> Self {
        let devices = json.into_iter().map(|(name, [capacity, allocatable])| {
            (
                name,
                DeviceCount {
                    capacity,
                    allocatable,
                },
            )
        });
        Self {
            devices: devices.collect(),
        }
    }
}

impl NoteBody for PathReport {
    type Json = BTreeMap<String, PathJson>;

    fn into_json(self) -> Self::Json {
        let json = |reach| match reach {
            Reach::Pods(_) => PathJson::Pods,
            Reach::Machine(_) => PathJson::Machine,
            Reach::LostMillis(millis) => PathJson::LostMillis(millis),
        };
        self.paths
            .into_iter()
            .filter_map(|(node, it)| Some((node, json(it.reach?))))
            .collect()
    }

    fn from_json(json: Self::Json) -> Self {
        let paths = json.into_iter().map(|(node, path)| {
            let reach = Some(match path {
                PathJson::Pods => Reach::Pods(Answers {}),
                PathJson::Machine => Reach::Machine(Answers {}),
                PathJson::LostMillis(millis) => Reach::LostMillis(millis),
            });
            (node, PeerPath { reach })
        });
        Self {
            paths: paths.collect(),
        }
    }
}

impl NoteBody for SleepReport {
    type Json = Vec<(String, ActivityJson)>;

    fn into_json(self) -> Self::Json {
        let json = |activity| match activity {
            Activity::UsedSecondsAgo(ago) => ActivityJson::Used(ago),
            Activity::IdleInRound(round) => ActivityJson::Idle(round),
        };
        self.deployments
            .into_iter()
            .filter_map(|it| Some((it.key, json(it.activity?))))
            .collect()
    }

    fn from_json(json: Self::Json) -> Self {
        let deployments = json.into_iter().map(|(key, activity)| {
            let activity = Some(match activity {
                ActivityJson::Used(ago) => Activity::UsedSecondsAgo(ago),
                ActivityJson::Idle(round) => Activity::IdleInRound(round),
            });
            DeploymentActivity { key, activity }
        });
        Self {
            deployments: deployments.collect(),
        }
    }
}

impl NoteBody for OriginsRequest {
    type Json = Vec<[String; 3]>;

    fn into_json(self) -> Self::Json {
        let pods = self.pods.into_iter();
        pods.map(|it| [it.namespace, it.name, it.uid]).collect()
    }

    fn from_json(json: Self::Json) -> Self {
        let pods = json.into_iter().map(|[namespace, name, uid]| PodReference {
            namespace,
            name,
            uid,
        });
        Self {
            pods: pods.collect(),
        }
    }
}

impl NoteBody for PodOrigins {
    type Json = BTreeMap<String, OriginJson>;

    fn into_json(self) -> Self::Json {
        let json = |it: PodOrigin| OriginJson {
            namespace_uid: it.namespace_uid,
            name: it.name,
            labels: it.labels,
            owners: it.owners,
        };
        let origins = self.origins.into_iter();
        origins.map(|(uid, it)| (uid, json(it))).collect()
    }

    fn from_json(json: Self::Json) -> Self {
        let origin = |it: OriginJson| PodOrigin {
            namespace_uid: it.namespace_uid,
            name: it.name,
            labels: it.labels,
            owners: it.owners,
        };
        let origins = json.into_iter().map(|(uid, it)| (uid, origin(it)));
        Self {
            origins: origins.collect(),
        }
    }
}

impl NoteBody for AccessReview {
    type Json = ReviewJson;

    fn into_json(self) -> Self::Json {
        ReviewJson {
            certificate: self.certificate.map(Vec::from),
            token: self.token,
            path: self.path,
        }
    }

    fn from_json(json: Self::Json) -> Self {
        Self {
            certificate: json.certificate.map(Bytes::from),
            token: json.token,
            path: json.path,
        }
    }
}

impl NoteBody for AccessDecision {
    type Json = DecisionJson;

    fn into_json(self) -> Self::Json {
        let Self { code, message } = self;
        DecisionJson { code, message }
    }

    fn from_json(DecisionJson { code, message }: Self::Json) -> Self {
        Self { code, message }
    }
}
