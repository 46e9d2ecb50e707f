//! Compares the node's clock with a server's. The server keeps the result as the condition `ClockSkew`.

use crate::context::Context;
use crate::limits::{CLOCK_PERIOD, CLOCK_SKEW_SECONDS};
use std::sync::Arc;
use tonic::Status;

const TOPIC: &str = "clock";

/// Runs as long as one session.
pub(crate) async fn compare(context: Arc<Context>) {
    let mut told: Option<i64> = None;
    loop {
        if let Ok(ahead) = ahead(&context).await
            && told.is_none_or(|told| (told - ahead).abs() >= CLOCK_SKEW_SECONDS)
            && context.tell::<i64>(TOPIC, &ahead).await.is_ok()
        {
            told = Some(ahead);
        }
        tokio::time::sleep(CLOCK_PERIOD).await;
    }
}

/// By how many seconds this clock is ahead at least, however long the answer took. Zero for a small difference.
async fn ahead(context: &Context) -> Result<i64, Status> {
    let before = context.world.now().as_second();
    let theirs: i64 = context.tell(TOPIC, &()).await?;
    let ahead = theirs.max(before).min(context.world.now().as_second()) - theirs;
    Ok(if ahead.abs() < CLOCK_SKEW_SECONDS {
        0
    } else {
        ahead
    })
}
