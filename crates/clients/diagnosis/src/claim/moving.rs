//! A claim whose volume moves to another node.

use crate::{
    fields,
    verdict::{Story, said},
};
use serde_json::Value;

/// A move that copies does no harm. One that has stopped the pods, waits or has failed does.
pub(super) fn story(story: Story, claim: &Value) -> Story {
    let [moving, error] = ["Moving", "MoveError"].map(|it| fields::condition(claim, it));
    let (headline, condition) = match (moving, error) {
        (None, Some(error)) => ("did not move, and keeps its volume.", error),
        (Some(_), Some(error)) => ("is stuck in a move.", error),
        (Some(moving), None) if moving["reason"] == "Stopped" => {
            ("is in the last part of a move, without its pods.", moving)
        }
        _ => return story,
    };
    let told = format!("{}: {}", fields::text(condition, "/type"), said(condition));
    story.but(headline).because(told).because(
        "`pontoon uncordon` of its node ends the move, and lets its pods run there. \
         `pontoon drain --move-volumes` follows it, or tries again.",
    )
}
