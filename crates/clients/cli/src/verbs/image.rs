//! `image`: the container images that nodes keep.

use crate::{
    console::{Console, Input},
    error::CliError,
    exit,
    output::{json, table},
    progress::Progress,
};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream::BoxStream};
use pontoon_client::{
    ClientError,
    messages::{Image, ImagesOrder, PullProgress, images_order::Order},
};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::task::Poll;
use tokio::sync::watch;
use tokio_util::io::ReaderStream;

mod copies;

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
    /// Which nodes and runtime.
    #[command(flatten)]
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
    /// Which nodes and runtime.
    #[command(flatten)]
    pub place: PlaceArgs,
}

/// Arguments of `image pull` and `image rm`.
#[derive(Debug, clap::Args)]
pub struct NameArgs {
    /// The image, as a pod names it.
    #[arg(value_name = "IMAGE")]
    pub image: String,
    /// Which nodes and runtime.
    #[command(flatten)]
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
            Self::Pull(args) => pull(&args, session, console).await,
            Self::Rm(args) => remove(&args, session, console).await,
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
        let nodes = session.all("nodes", "").await?;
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
    let rows = found.iter().flat_map(|(node, image)| rows(node, image));
    let headings = ["NODE", "RUNTIME", "IMAGE", "DIGEST", "SIZE"];
    console.print(&table::headed(&headings, rows))?;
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

/// All nodes pull at the same time. The spinner shows the first one that has not finished.
async fn pull(args: &NameArgs, session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let nodes = args.place.find(session).await?;
    let progress = Progress::new(console, "pulling".to_owned());
    // What each node said last; none when it has finished.
    let states = watch::Sender::new(vec![Some(String::new()); nodes.len()]);
    let note = |index: usize, state: Option<String>| {
        states.send_modify(|states| states[index] = state);
        progress.set(pulling(&nodes, &states.borrow()));
    };
    let (order, note) = (Order::Pull(args.image.clone()), &note);
    let answers = nodes.iter().enumerate().map(|(index, node)| {
        let order = args.place.order(node, &order);
        async move {
            let heard = |told: PullProgress| note(index, Some(told.text));
            let nothing = futures::stream::empty();
            let answer = session.client.follow_images(order, nothing, heard).await;
            note(index, None);
            answer
        }
    });
    let answers = futures::future::join_all(Vec::from_iter(answers)).await;
    drop(progress);
    tell_all(console, &nodes, answers, "pulled")
}

fn pulling(nodes: &[String], states: &[Option<String>]) -> String {
    let mut busy = nodes.iter().zip(states);
    let first = busy.find_map(|(node, state)| Some((node, state.as_deref()?)));
    let mut text = match first {
        None => "pulling".to_owned(),
        Some((node, "")) => format!("pulling on node {node}"),
        Some((node, state)) => format!("pulling on node {node}: {state}"),
    };
    if nodes.len() > 1 {
        let finished = states.iter().filter(|state| state.is_none()).count();
        text += &format!("; {finished} of {} nodes have finished", nodes.len());
    }
    text
}

async fn remove(args: &NameArgs, session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let nodes = args.place.find(session).await?;
    let order = Order::Remove(args.image.clone());
    let answers = nodes
        .iter()
        .map(|node| session.client.images(args.place.order(node, &order)));
    let answers = futures::future::join_all(answers).await;
    tell_all(console, &nodes, answers, "removed")
}

fn tell_all(
    console: &mut Console,
    nodes: &[String],
    answers: Vec<Result<Vec<Image>, ClientError>>,
    done: &str,
) -> Result<u8, CliError> {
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
    // A pipe has no size.
    let file = tokio::fs::metadata(&args.file).await.ok();
    let total_bytes = file.filter(|file| !standard && file.is_file());
    let total_bytes = total_bytes.map(|file| file.len());
    let mut code = exit::OK;
    let mut latest: Option<String> = None;
    let mut copies = copies::Copies::among(session, &nodes).await;
    for node in nodes {
        if let Some(images) = Box::pin(copies.copy(session, console, &args.place, &node)).await {
            tell(console, &node, &images, "loaded")?;
            continue;
        }
        let input = if standard { console.take_input() } else { None };
        let archive = open(&args.file, input).await?;
        let progress = Progress::new(console, format!("loading on node {node}"));
        let archive = counted(archive, total_bytes, &node, progress.setter());
        let order = args.place.order(&node, &Order::Load(true));
        let answer = session.client.follow_images(order, archive, drop).await;
        drop(progress);
        match answer {
            Ok(images) => {
                tell(console, &node, &images, "loaded")?;
                copies.uploaded(&node, &images);
                let mut names = images.into_iter().flat_map(|image| image.names);
                latest = latest.or(names.find(|name| name.ends_with(":latest")));
            }
            Err(error) => code = failed(console, &node, &error),
        }
    }
    if let Some(name) = latest {
        console.note(&format!(
            "Warning: pods ignore the loaded {name} and ask its registry, because the tag latest \
             makes imagePullPolicy Always. Set imagePullPolicy: IfNotPresent, or use another tag."
        ));
    }
    Ok(code)
}

/// The same archive. It shows how much of it has gone to a node.
fn counted(
    mut archive: impl Stream<Item = std::io::Result<Bytes>> + Send + Unpin + 'static,
    total_bytes: Option<u64>,
    node: &str,
    show: impl Fn(String) + Send + 'static,
) -> BoxStream<'static, std::io::Result<Bytes>> {
    let (node, mut sent_bytes) = (node.to_owned(), 0_u64);
    let counting = futures::stream::poll_fn(move |context| {
        let piece = std::task::ready!(archive.poll_next_unpin(context));
        if let Some(Ok(piece)) = &piece {
            sent_bytes += piece.len() as u64;
        }
        let sent = sent_bytes as f64 / 1e6;
        let state = match (&piece, total_bytes.map(|bytes| bytes as f64 / 1e6)) {
            (None, _) => "unpacking".to_owned(),
            (_, Some(total)) => format!("{sent:.1} of {total:.1} MB ({:.0}%)", sent / total * 1e2),
            (_, None) => format!("{sent:.1} MB so far"),
        };
        show(format!("loading on node {node}: {state}"));
        Poll::Ready(piece)
    });
    counting.boxed()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pull_shows_the_first_node_that_has_not_finished() {
        let nodes = ["a", "b", "c"].map(str::to_owned);
        let states = [None, Some("unpacking".to_owned()), Some(String::new())];
        assert_eq!(
            pulling(&nodes, &states),
            "pulling on node b: unpacking; 1 of 3 nodes have finished"
        );
        assert_eq!(pulling(&nodes[2..], &states[2..]), "pulling on node c");
    }

    #[tokio::test]
    async fn a_load_shows_how_much_has_gone() {
        let pieces = [1, 3].map(|megabytes| Ok(Bytes::from(vec![0; megabytes * 1_000_000])));
        let (sender, shown) = std::sync::mpsc::channel();
        let show = move |text| sender.send(text).expect("it is heard");
        let archive = counted(futures::stream::iter(pieces), Some(4_000_000), "a", show);
        assert_eq!(archive.count().await, 2);
        let states = ["1.0 of 4.0 MB (25%)", "4.0 of 4.0 MB (100%)", "unpacking"];
        let expected = states.map(|state| format!("loading on node a: {state}"));
        assert_eq!(Vec::from_iter(shown.try_iter()), expected);
    }
}
