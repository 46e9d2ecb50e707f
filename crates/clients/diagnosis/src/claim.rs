//! PersistentVolumeClaims: whether they have their volume, and whether a pod can get at it.

mod moving;

use crate::{
    collection::Key,
    events, fields,
    limits::REPAIR_TOLD_SECONDS,
    lookup::{CLAIMS, Look, NODES, PODS},
    node::{self, Harm},
    verdict::{Story, command, holds, is_deleted, said, verb},
};
use pontoon_api::{quantity::Quantity, volume::local};
use serde_json::Value;

/// The conditions that a node gives a claim, each with what it means.
const DAMAGED: (&str, &str) = ("FileSystemError", "has errors in its file system.");
const UNRESERVED: (&str, &str) = (
    "SpaceNotReserved",
    "has no space reserved on its node's disk.",
);

pub(crate) fn story(look: &Look<'_>, claim: &Value) -> Story {
    let volume = fields::text(claim, "/spec/volumeName");
    match fields::text(claim, "/status/phase") {
        "Bound" => {
            let size = fields::text(claim, "/status/capacity/storage");
            let story = Story::well(format!("is bound to volume {volume} of {size}."));
            let story = [DAMAGED, UNRESERVED]
                .into_iter()
                .fold(story, |story, fault| with_fault(story, claim, fault));
            let story = with_found_volume(look, moving::story(story, claim), claim);
            place(look, growth(story, claim), claim).because(repair(look, claim))
        }
        "Lost" => Story::ill(format!("has lost its volume {volume}."))
            .next("pontoon get persistentvolumes"),
        _ => pending(look, claim),
    }
}

/// A claim without a volume. It is not ill while it only waits for its first pod.
pub(crate) fn pending(look: &Look<'_>, claim: &Value) -> Story {
    let [class, volume] =
        ["/spec/storageClassName", "/spec/volumeName"].map(|it| fields::text(claim, it));
    let latest = look.events(claim).first().copied();
    let latest = latest.map(|event| (event["type"] == "Warning", said(event)));
    let waits = |headline: String| Story::ill(headline).because(latest.unwrap_or_default().1);
    if !volume.is_empty() || class.is_empty() {
        let headline = match volume {
            "" => "waits: it has no storage class, and no free volume fits.".to_owned(),
            _ => format!("waits for the volume {volume}."),
        };
        return waits(headline).next("pontoon get persistentvolumes");
    }
    let is_placed =
        claim["metadata"]["annotations"]["volume.kubernetes.io/selected-node"].is_string();
    match look.get(("storage.k8s.io/v1", "StorageClass"), "", class) {
        Some(None) => Story::ill(format!("waits: its storage class {class} does not exist."))
            .because("The class of a claim cannot be changed: create the class, or the claim again with another.")
            .next("pontoon get storageclasses"),
        _ if latest.is_some_and(|(is_warning, _)| is_warning) => {
            waits(format!("waits: class {class} has not made its volume."))
        }
        Some(Some(found))
            if is_placed
                || (found["provisioner"] != local::DRIVER
                    && found["volumeBindingMode"] != "WaitForFirstConsumer") =>
        {
            let provisioner = fields::text(found, "/provisioner");
            waits(format!("waits for {provisioner} to make its volume."))
        }
        Some(Some(_)) if let Some(refusal) = too_large(look, claim) => {
            Story::ill("waits: no node has the disk space for it.")
                .because(format!("The scheduler says: {refusal}"))
                .because("A claim cannot shrink or change its class: delete it, and create it again.")
        }
        Some(Some(_)) => {
            Story::unknown("has no volume yet: it gets one when a pod that uses it is placed.")
        }
        None => Story::unknown("has no volume yet.").because(latest.unwrap_or_default().1),
    }
}

/// What the scheduler says of a pod with this claim, if that is about disk space.
fn too_large<'a>(look: &Look<'a>, claim: &Value) -> Option<&'a str> {
    let namespace = fields::namespace(claim);
    let pods = look.all(PODS, namespace, "status.phase=Pending")?;
    pods.by(&Key::Within(namespace.into())).find_map(|pod| {
        let refusal = said(fields::condition(pod, "PodScheduled")?);
        let is_about = refusal.contains("did not have enough free storage")
            && claim_names(pod).any(|name| name == fields::name(claim));
        is_about.then_some(refusal)
    })
}

fn with_fault(story: Story, claim: &Value, (kind, headline): (&str, &str)) -> Story {
    let Some(condition) = holds(claim, kind) else {
        return story;
    };
    let said = said(condition);
    let (message, next) = said.split_once("Next: ").unwrap_or((said, ""));
    story
        .but(headline)
        .because(format!("{kind}: {message}"))
        .next(next)
}

/// A restored cluster does not know that the claim got another volume after the backup.
fn with_found_volume(look: &Look<'_>, story: Story, claim: &Value) -> Story {
    let found = look.labelled(("v1", "PersistentVolume"), "", (local::FOUND, "true"));
    let found = found.into_iter().flatten().find(|volume| {
        let reference = &volume["spec"]["claimRef"];
        reference["namespace"] == fields::namespace(claim)
            && reference["name"] == fields::name(claim)
            && reference["uid"] != claim["metadata"]["uid"]
    });
    let Some(found) = found else {
        return story;
    };
    let (name, label) = (fields::name(found), local::FOUND);
    let node = found["metadata"]["labels"][local::NODE].as_str();
    story
        .but(format!("may have newer data in volume {name}."))
        .because(format!(
            "Node {} has that volume for this claim, and the cluster had forgotten it, as after a restore.",
            node.unwrap_or_default()
        ))
        .because(format!(
            "To use it, stop the claim's pods, delete the claim, and create it again with spec.volumeName: {name}."
        ))
        .because(format!(
            "To stay with the present data, run `pontoon label pv {name} {label}-`."
        ))
}

/// The recent repair of a claim's volume, or nothing.
fn repair(look: &Look<'_>, claim: &Value) -> String {
    let mut all = look.events(claim).into_iter();
    let repaired = all.find(|event| event["reason"] == "VolumeRepaired");
    repaired
        .filter(|event| look.is_recent(events::last_seen(event), REPAIR_TOLD_SECONDS))
        .map(|event| events::told(event, look.now))
        .unwrap_or_default()
}

/// Adds to the story of a pod on a node what is wrong with its volumes.
pub(crate) fn under(look: &Look<'_>, mut story: Story, pod: &Value) -> Story {
    for name in claim_names(pod) {
        let Some(Some(claim)) = look.get(CLAIMS, fields::namespace(pod), &name) else {
            continue;
        };
        for fault in [DAMAGED, UNRESERVED] {
            let own = with_fault(Story::well(""), claim, fault);
            if own.is_ill() {
                story = story
                    .because(format!("Claim {name} {}", own.in_short()))
                    .next(verb("why", claim));
            }
        }
        let older = with_found_volume(look, Story::well(""), claim);
        if older.is_ill() {
            story = story
                .because(format!("Claim {name} {}", older.in_short()))
                .next(verb("why", claim));
        }
        // Without a reservation it works, as long as the disk has room.
        if holds(claim, DAMAGED.0).is_some() {
            story = story
                .but(format!("cannot write to its claim {name}."))
                .caused_by(claim);
        }
        story = story.because(repair(look, claim));
    }
    story
}

fn claim_names(pod: &Value) -> impl Iterator<Item = String> {
    let volumes = fields::list(pod, "/spec/volumes").iter();
    volumes.filter_map(move |volume| {
        let own = || format!("{}-{}", fields::name(pod), fields::text(volume, "/name"));
        let named = volume["persistentVolumeClaim"]["claimName"].as_str();
        named
            .map(str::to_owned)
            .or_else(|| volume["ephemeral"].is_object().then(own))
    })
}

fn growth(mut story: Story, claim: &Value) -> Story {
    let [asked, size] = [
        "/spec/resources/requests/storage",
        "/status/capacity/storage",
    ]
    .map(|pointer| fields::text(claim, pointer));
    let bytes = |text: &str| text.parse::<Quantity>().ok().map(|it| it.nanos());
    if bytes(size).is_some() && bytes(asked) > bytes(size) {
        story = story.but(format!(
            "has not grown yet: it has {size}, and asks for {asked}."
        ));
    }
    let conditions = fields::list(claim, "/status/conditions").iter();
    for condition in conditions.filter(|it| it["status"] == "True") {
        let kind = fields::text(condition, "/type");
        if kind == DAMAGED.0 || kind == UNRESERVED.0 {
            continue;
        }
        if kind.ends_with("Error") {
            story = story.but(format!("is bound, but has {kind}."));
        }
        story = story.because(format!("{kind}: {}", said(condition)));
    }
    story
}

/// A volume that only one node reaches is as well as that node.
fn place(look: &Look<'_>, story: Story, claim: &Value) -> Story {
    let name = fields::text(claim, "/spec/volumeName");
    let Some(Some(volume)) = look.get(("v1", "PersistentVolume"), "", name) else {
        return story;
    };
    let [term] = fields::list(volume, "/spec/nodeAffinity/required/nodeSelectorTerms") else {
        return story;
    };
    let only = |list, key| {
        let rule = fields::find(fields::list(term, list), "key", key)?;
        match fields::list(rule, "/values") {
            [name] if rule["operator"] == "In" => name.as_str(),
            _ => None,
        }
    };
    const HOST: &str = "kubernetes.io/hostname";
    let (name, found) = if let Some(name) = only("/matchFields", "metadata.name") {
        (name, look.get(NODES, "", name))
    } else if let Some(name) = only("/matchExpressions", HOST) {
        let key = Key::Label(String::new(), HOST.into(), name.into());
        (name, look.all(NODES, "", "").map(|all| all.by(&key).next()))
    } else {
        return story;
    };
    let down = |it| {
        node::faults(it)
            .into_iter()
            .find(|it| it.harm == Harm::Down)
    };
    match found {
        Some(None) => story
            .but(format!("has its data on node {name}, which does not exist."))
            .because(format!("Let the machine join again as {name}. To begin with an empty volume, delete the claim and its pods.")),
        Some(Some(found)) if let Some(fault) = down(found) => story
            .but(format!("has its data on node {name}, which is not available."))
            .because(format!("Node {}", node::told(found, &fault)))
            .next(verb("why", found))
            .caused_by(found),
        _ => story.because(format!("Its data is on node {name}.")),
    }
}

/// The first claim that keeps a pod from starting, as the pod's story.
pub(crate) fn in_the_way(look: &Look<'_>, pod: &Value) -> Option<Story> {
    claim_names(pod).find_map(|name| {
        let Some(claim) = look.get(CLAIMS, fields::namespace(pod), &name)? else {
            let story = Story::ill(format!("waits: its claim {name} does not exist."));
            return Some(story.next(command(pod, "get persistentvolumeclaims")));
        };
        let own = match fields::text(claim, "/status/phase") {
            _ if is_deleted(claim) => Story::ill("is being deleted."),
            // A claim that has not grown yet can be used.
            "Bound" => place(look, moving::story(Story::well(""), claim), claim),
            _ => story(look, claim),
        };
        own.is_ill().then(|| {
            Story::ill(format!("waits for its claim {name}."))
                .because(format!("Claim {name} {}", own.in_short()))
                .next(verb("why", claim))
                .caused_by(claim)
        })
    })
}
