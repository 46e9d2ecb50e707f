//! `image`: the container images that nodes keep.

use crate::{
    console::{Console, Input},
    error::CliError,
    exit, fields,
    output::{json, table},
    session::Session,
};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use pontoon_client::{
    Selection,
    messages::{Image, ImagesOrder, images_order::Order},
};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use tokio_util::io::ReaderStream;

/// What there is to do with images.
#[derive(Debug, clap::Subcommand)]
pub enum Images {
    /// List the images that nodes keep.
    List(ListArgs),
    /// Load images from an archive: an OCI layout, or what `docker save` writes.
    Load(LoadArgs),
    /// Fetch an image from its registry.
    Pull(NameArgs),
    /// Remove an image.
    #[command(visible_alias = "remove")]
    Rm(NameArgs),
}

/// Which nodes and runtimes are meant.
#[derive(Debug, clap::Args)]
pub struct PlaceArgs {
    /// Only this node; may be repeated [default: all nodes].
    #[arg(long = "node", value_name = "NODE")]
    pub nodes: Vec<String>,
    /// Only this runtime, such as process or containerd.
    #[arg(long, value_name = "RUNTIME")]
    pub runtime: Option<String>,
}

/// Arguments of `image list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    #[command(flatten)]
    #[allow(
        missing_docs,
        reason = "clap shows the documentation of the fields within"
    )]
    pub place: PlaceArgs,
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    pub output: Option<String>,
}

/// Arguments of `image load`.
#[derive(Debug, clap::Args)]
pub struct LoadArgs {
    /// The archive, also compressed; - is standard input.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    #[command(flatten)]
    #[allow(
        missing_docs,
        reason = "clap shows the documentation of the fields within"
    )]
    pub place: PlaceArgs,
}

/// Arguments of `image pull` and `image rm`.
#[derive(Debug, clap::Args)]
pub struct NameArgs {
    /// The image, as a pod names it.
    #[arg(value_name = "IMAGE")]
    pub image: String,
    #[command(flatten)]
    #[allow(
        missing_docs,
        reason = "clap shows the documentation of the fields within"
    )]
    pub place: PlaceArgs,
}

impl Images {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::List(args) => list(&args, session, console).await,
            Self::Load(args) => load(&args, session, console).await,
            Self::Pull(args) => {
                let order = Order::Pull(args.image.clone());
                each(&args.place, &order, "pulled", session, console).await
            }
            Self::Rm(args) => {
                let order = Order::Remove(args.image.clone());
                each(&args.place, &order, "removed", session, console).await
            }
        }
    }
}

impl PlaceArgs {
    /// The names of the nodes that are meant.
    async fn find(&self, session: &Session) -> Result<Vec<String>, CliError> {
        if !self.nodes.is_empty() {
            let name = |node: &String| node.strip_prefix("node/").unwrap_or(node).to_owned();
            return Ok(self.nodes.iter().map(name).collect());
        }
        let kind = session.builtin("nodes");
        let (nodes, _) = session.list(&kind, "", &Selection::default()).await?;
        if nodes.is_empty() {
            return Err(CliError::usage("the cluster has no nodes"));
        }
        Ok(nodes
            .iter()
            .map(|node| fields::name(&node.value).to_owned())
            .collect())
    }

    fn order(&self, node: &str, order: &Order) -> ImagesOrder {
        ImagesOrder {
            node: node.to_owned(),
            runtime: self.runtime.clone().unwrap_or_default(),
            order: Some(order.clone()),
        }
    }
}

/// Tells of a node that could not do it. The others go on.
fn failed(console: &mut Console, node: &str, error: &dyn std::fmt::Display) -> u8 {
    console.note(&format!("node {node}: {error}"));
    exit::ERROR
}

async fn list(args: &ListArgs, session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let mut code = exit::OK;
    let mut found: Vec<(String, Image)> = Vec::new();
    for node in args.place.find(session).await? {
        let order = args.place.order(&node, &Order::List(true));
        match session.client.images(order).await {
            Ok(images) => found.extend(images.into_iter().map(|image| (node.clone(), image))),
            Err(error) => code = failed(console, &node, &error),
        }
    }
    if args.output.is_some() {
        let images: Vec<Value> = found
            .iter()
            .map(|(node, image)| shown(node, image))
            .collect();
        console.print(&json::pretty(&json!({"images": images})))?;
        return Ok(code);
    }
    let rows: Vec<Vec<String>> = found
        .iter()
        .flat_map(|(node, image)| rows(node, image))
        .collect();
    let headings = ["NODE", "RUNTIME", "IMAGE", "DIGEST", "SIZE"];
    console.print(&table::plain(&headings, &rows, true))?;
    Ok(code)
}

fn shown(node: &str, image: &Image) -> Value {
    json!({
        "node": node, "runtime": image.runtime, "names": image.names,
        "digest": image.digest, "sizeBytes": image.size_bytes,
    })
}

/// A row for each name of an image.
fn rows(node: &str, image: &Image) -> Vec<Vec<String>> {
    let digest: String = image
        .digest
        .rsplit(':')
        .next()
        .unwrap_or_default()
        .chars()
        .take(12)
        .collect();
    let names = match image.names.as_slice() {
        [] => vec!["<none>".to_owned()],
        names => names.to_vec(),
    };
    let row = |name: String| {
        vec![
            node.to_owned(),
            image.runtime.clone(),
            name,
            digest.clone(),
            format!("{:.1} MB", image.size_bytes as f64 / 1e6),
        ]
    };
    names.into_iter().map(row).collect()
}

/// Gives all nodes the same order at the same time.
async fn each(
    place: &PlaceArgs,
    order: &Order,
    done: &str,
    session: &Session,
    console: &mut Console,
) -> Result<u8, CliError> {
    let nodes = place.find(session).await?;
    let answers = nodes
        .iter()
        .map(|node| session.client.images(place.order(node, order)));
    let answers = futures::future::join_all(answers).await;
    let mut code = exit::OK;
    for (node, answer) in nodes.iter().zip(answers) {
        match answer {
            Ok(images) => tell(console, node, &images, done)?,
            Err(error) => code = failed(console, node, &error),
        }
    }
    Ok(code)
}

fn tell(console: &mut Console, node: &str, images: &[Image], done: &str) -> Result<(), CliError> {
    for image in images {
        for name in &image.names {
            console.line(&format!("{name} {done} on node {node} ({})", image.runtime))?;
        }
    }
    Ok(())
}

async fn load(args: &LoadArgs, session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let nodes = args.place.find(session).await?;
    let standard = args.file == Path::new("-");
    if standard && nodes.len() > 1 {
        return Err(CliError::hinted(
            "standard input can be read only once, and the cluster has several nodes",
            "write the archive to a file, or name one node with --node",
        ));
    }
    let mut code = exit::OK;
    for node in nodes {
        let input = if standard { console.take_input() } else { None };
        let archive = open(&args.file, input).await?;
        let order = args.place.order(&node, &Order::Load(true));
        match session.client.load_images(order, archive).await {
            Ok(images) => tell(console, &node, &images, "loaded")?,
            Err(error) => code = failed(console, &node, &error),
        }
    }
    Ok(code)
}

/// The archive in pieces.
async fn open(
    path: &Path,
    input: Option<Input>,
) -> Result<impl Stream<Item = std::io::Result<Bytes>> + Send + Unpin + use<>, CliError> {
    /// Read at once, in bytes.
    const PIECE_BYTES: usize = 256 << 10;
    let input: Input = match input {
        Some(input) => input,
        None => {
            let file = tokio::fs::File::open(path).await;
            Box::new(file.map_err(|error| {
                CliError::usage(format!("{} cannot be read: {error}", path.display()))
            })?)
        }
    };
    Ok(ReaderStream::with_capacity(input, PIECE_BYTES).boxed())
}
