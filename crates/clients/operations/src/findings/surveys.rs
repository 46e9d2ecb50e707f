//! Keeps a survey up to date. One thread looks at everything, as seldom as its cost demands.
//! Another looks at once at each namespace that changes.

use crate::{diagnosis, error::OperationError, findings, limits, session::Session};
use futures::{StreamExt as _, stream::LocalBoxStream};
use pontoon_client::{Client, ClientError, Selection, messages::Target};
use pontoon_diagnosis::internal::Survey;
use pontoon_identity::internal::ProcessorShare;
use std::{
    cell::RefCell,
    collections::{BTreeMap, VecDeque},
    future::ready,
    sync::Arc,
};
use tokio::{
    sync::{Notify, mpsc},
    time::{Instant, sleep, timeout},
};
use tokio_stream::wrappers::ReceiverStream;

/// The kinds whose changes show at once. Those of others show at the next look at everything.
const WATCHED: [&str; 10] = [
    "nodes",
    "persistentvolumeclaims",
    "pods",
    "deployments",
    "statefulsets",
    "daemonsets",
    "jobs",
    "services",
    "endpointslices",
    "ingresses",
];

/// A survey, with the time at which it began.
enum Look {
    Whole(Instant, Result<Survey, OperationError>),
    Namespace(Instant, String, Survey),
}

#[derive(Clone)]
struct Surveyor {
    client: Client,
    scope: String,
    share: ProcessorShare,
    changed: Arc<Notify>,
    looks: mpsc::Sender<Look>,
}

/// The last look at everything, and the looks that began after it.
#[derive(Default)]
struct Latest {
    whole: Option<(Instant, Survey)>,
    namespaces: BTreeMap<String, (Instant, Survey)>,
}

pub(super) fn start(
    client: &Client,
    scope: &str,
    share: ProcessorShare,
) -> LocalBoxStream<'static, Result<Survey, OperationError>> {
    let (looks, received) = mpsc::channel(1);
    let surveyor = Surveyor {
        client: client.clone(),
        scope: scope.to_owned(),
        share,
        changed: Arc::default(),
        looks,
    };
    surveyor.clone().spawn(Surveyor::look_at_everything);
    surveyor.spawn(Surveyor::look_at_changes);
    let mut latest = Latest::default();
    let surveys = ReceiverStream::new(received).filter_map(move |look| ready(latest.add(look)));
    surveys.boxed_local()
}

impl Surveyor {
    fn spawn(self, work: impl AsyncFnOnce(&Self) + Send + 'static) {
        let runtime = tokio::runtime::Handle::current();
        tokio::task::spawn_blocking(move || {
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    () = self.looks.closed() => {}
                    () = self.share.run(Box::pin(work(&self))) => {}
                }
            });
        });
    }

    async fn look_at_everything(&self) {
        loop {
            let began = Instant::now();
            let survey = findings::survey(&self.client, &self.scope).await;
            let pause = match &survey {
                Ok(survey) => findings::rest_after(survey.objects, began.elapsed()),
                Err(_) => limits::SURVEY_RETRY,
            };
            let _ = self.looks.send(Look::Whole(began, survey)).await;
            sleep(pause).await;
            let _ = timeout(limits::SURVEY_PERIOD, self.changed.notified()).await;
        }
    }

    async fn look_at_changes(&self) {
        let session = findings::session(&self.client);
        let (waiting, arrived) = (RefCell::new(VecDeque::new()), Notify::new());
        let note = |namespace: String| {
            self.changed.notify_one();
            let mut waiting = waiting.borrow_mut();
            let has_room = waiting.len() < limits::SURVEY_NAMESPACES;
            if has_room && !namespace.is_empty() && !waiting.contains(&namespace) {
                waiting.push_back(namespace);
                arrived.notify_one();
            }
        };
        let watches = WATCHED.map(async |kind| {
            let target = session.builtin(kind).target(&self.scope, "");
            let is_refused = |error: ClientError| error.reason() == Some("Forbidden");
            while !Box::pin(changes(&session, &target, &note))
                .await
                .is_err_and(is_refused)
            {
                sleep(limits::SURVEY_RETRY).await;
            }
        });
        let looking = async {
            loop {
                let next = waiting.borrow_mut().pop_front();
                let Some(namespace) = next else {
                    arrived.notified().await;
                    continue;
                };
                let began = Instant::now();
                // The look at everything tells of a failure.
                if let Ok(survey) = Box::pin(diagnosis::sampled_survey(&session, &namespace)).await
                {
                    let _ = self
                        .looks
                        .send(Look::Namespace(began, namespace, survey))
                        .await;
                }
                sleep(began.elapsed().min(limits::SURVEY_RETRY)).await;
            }
        };
        tokio::join!(futures::future::join_all(watches), looking);
    }
}

/// Notes the namespace of each change from now on, until the connection ends.
async fn changes(
    session: &Session,
    target: &Target,
    note: &impl Fn(String),
) -> Result<(), ClientError> {
    let all = Selection::default();
    let now = session.client.list_page(target, &all, "").await?.revision;
    let mut events = session.client.watch(target, &all, now).await?;
    // Something may have changed before the watch began.
    note(String::new());
    while let Some(event) = events.next().await {
        if let Some(object) = event?.object {
            note(object.namespace);
        }
    }
    Ok(())
}

impl Latest {
    /// The survey as it stands after a look. There is none before a look at everything has succeeded.
    fn add(&mut self, look: Look) -> Option<Result<Survey, OperationError>> {
        match look {
            Look::Whole(_, Err(error)) => {
                *self = Self::default();
                return Some(Err(error));
            }
            Look::Whole(began, Ok(survey)) => self.whole = Some((began, survey)),
            Look::Namespace(began, name, survey) => {
                _ = self.namespaces.insert(name, (began, survey))
            }
        }
        let (began, mut survey) = self.whole.clone()?;
        self.namespaces.retain(|_, (own, _)| *own > began);
        for (name, (_, newer)) in &self.namespaces {
            survey.renew(name, newer);
        }
        // A finding keeps its place, whichever look has found it.
        let causes = &mut survey.causes;
        causes.sort_by(|(a, _), (b, _)| a.subject.namespace.cmp(&b.subject.namespace));
        survey.rank();
        for all in [&mut survey.notices, &mut survey.acknowledged] {
            all.sort_by(|a, b| a.subject.namespace.cmp(&b.subject.namespace));
        }
        Some(Ok(survey))
    }
}
