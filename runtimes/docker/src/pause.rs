//! The image of pause containers. It is made on the node, so no registry is needed.

use bollard::query_parameters::{CreateImageOptions, InspectImageOptions};
use futures::TryStreamExt;
use std::io;

use crate::daemon::{CallError, Daemon};

/// No registry can have this name (RFC 2606). The tag is raised when `pause.c` changes.
pub(crate) const IMAGE: &str = "pontoon.invalid/pause:1";

const PROGRAM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/pause"));

/// Gives Docker the image unless it has it. `docker image prune` may remove it at any time.
pub(crate) async fn ensure(daemon: &Daemon) -> Result<(), CallError> {
    let client = daemon.ready().await?;
    match daemon
        .call(async {
            client
                .inspect_image(IMAGE, None::<InspectImageOptions>)
                .await
                .map(drop)
        })
        .await
    {
        Err(CallError::Absent(_)) => {}
        answer => return answer,
    }
    let options = CreateImageOptions {
        from_src: Some("-".to_owned()),
        repo: Some(IMAGE.to_owned()),
        ..Default::default()
    };
    let root = bollard::body_full(layer().map_err(CallError::gone)?.into());
    let progress = client.create_image(Some(options), Some(root), None);
    daemon.call(progress.map_ok(drop).try_collect()).await
}

fn layer() -> io::Result<Vec<u8>> {
    let mut header = tar::Header::new_gnu();
    header.set_size(PROGRAM.len() as u64);
    header.set_mode(0o555);
    let mut layer = tar::Builder::new(Vec::new());
    layer.append_data(&mut header, "pause", PROGRAM)?;
    layer.into_inner()
}
