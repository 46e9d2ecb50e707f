//! PersistentVolumeClaims: whether they have their volume, and whether a pod can get at it.

use crate::{
    collection::Key,
    fields,
    look::{CLAIMS, Look, NODES},
    node::{self, Harm},
    story::{Story, command, is_deleted, said, verb},
};
use pontoon_api::{quantity::Quantity, volume::local};
use serde_json::Value;

pub(crate) fn story(look: &Look<'_>, claim: &Value) -> Story {
    let volume = fields::text(claim, "/spec/volumeName");
    match fields::text(claim, "/status/phase") {
        "Bound" => {
            let size = fields::text(claim, "/status/capacity/storage");
            let story = Story::well(format!("is bound to volume {volume} of {size}."));
            place(look, growth(story, claim), claim)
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
        Some(Some(_)) => {
            Story::unknown("has no volume yet: it gets one when a pod that uses it is placed.")
        }
        None => Story::unknown("has no volume yet.").because(latest.unwrap_or_default().1),
    }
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
            .but(format!("has its data on node {name}, which is not ready."))
            .because(format!("Node {}", node::told(found, &fault)))
            .next(verb("why", found))
            .caused_by(found),
        _ => story.because(format!("Its data is on node {name}.")),
    }
}

/// The first claim that keeps a pod from starting, as the pod's story.
pub(crate) fn in_the_way(look: &Look<'_>, pod: &Value) -> Option<Story> {
    fields::list(pod, "/spec/volumes")
        .iter()
        .find_map(|volume| {
            let name = match volume["persistentVolumeClaim"]["claimName"].as_str() {
                Some(name) => name.to_owned(),
                None if volume["ephemeral"].is_object() => {
                    format!("{}-{}", fields::name(pod), fields::text(volume, "/name"))
                }
                None => return None,
            };
            let Some(claim) = look.get(CLAIMS, fields::namespace(pod), &name)? else {
                let story = Story::ill(format!("waits: its claim {name} does not exist."));
                return Some(story.next(command(pod, "get persistentvolumeclaims")));
            };
            let own = match fields::text(claim, "/status/phase") {
                _ if is_deleted(claim) => Story::ill("is being deleted."),
                // A claim that has not grown yet can be used.
                "Bound" => place(look, Story::well(""), claim),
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
