//! The table of service rules in the kernel, kept equal to the [`Book`].
//!
//! One change is one transaction, up to what the routing socket takes in one message. As root of a
//! user namespace that is `net.core.wmem_max` (some hundred services); a larger change is then cut
//! in halves, each a transaction of its own, removals first. A table that is not what the book says
//! (an earlier process left it, or somebody flushed all rules) is written anew with the next
//! change or repair.

use super::conntrack;
use super::journal::Changed;
use super::programs::Nft;
use super::rules::{Book, Fragment, Layout, Owner, Present, Wanted, dns_script, neighbours_script};
use crate::dataplane::{DataplaneError, ServiceKey};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// The kernel's words for a message over the socket's buffer (EMSGSIZE), as `nft` prints them.
const TOO_LONG: &str = "Message too long";

#[derive(Debug)]
pub(super) struct Table {
    layout: Layout,
    nft: Nft,
    book: Book,
    /// Whether the kernel's table is what the book says.
    known: bool,
}

impl Table {
    /// A table of which nothing is known.
    pub(super) fn new(layout: Layout, nft: Nft) -> Self {
        Self {
            layout,
            nft,
            book: Book::default(),
            known: false,
        }
    }

    /// The services whose rules are in force.
    pub(super) fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.book.services()
    }

    /// Begins the book with `wanted`, and makes the table if there is none. One that is there goes
    /// on serving.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn prepare(&mut self, wanted: Wanted) -> Result<(), DataplaneError> {
        let change = self.book.plan(&self.layout, &wanted);
        self.book.commit(change);
        if self.nft.present(&self.layout.table).await?.is_none() {
            self.rewrite().await?;
        }
        Ok(())
    }

    /// Changes what some owners have in the table, and ends the flows that do not fit it.
    ///
    /// # Errors
    /// What `nft` said. The table is written anew with the next change.
    pub(super) async fn change(&mut self, wanted: Wanted) -> Result<(), DataplaneError> {
        if self.known {
            match self.transact(&wanted).await {
                Ok(()) => {}
                Err(error) if is_too_long(&error) => self.in_parts(wanted.clone()).await?,
                Err(error) => {
                    tracing::warn!(%error, "service rules are not what they were; they are written anew");
                }
            }
        }
        if !self.known {
            let change = self.book.plan(&self.layout, &wanted);
            self.book.commit(change);
            self.rewrite().await?;
        }
        self.end_stale_flows().await;
        Ok(())
    }

    /// Writes the table anew if it is missing or may have been changed. Returns whether that was
    /// certainly needed.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn repair(&mut self, changed: Changed) -> Result<bool, DataplaneError> {
        let is_needed = changed == Changed::Yes || !self.all().await?.contains(&self.layout.table);
        if is_needed || changed == Changed::Perhaps {
            self.known = false;
            self.change(Wanted::new()).await?;
        }
        Ok(is_needed)
    }

    /// See [`crate::dataplane::Dataplane::lead_dns_to`].
    pub(super) async fn lead_dns_to(&mut self, port: u16) -> Result<(), DataplaneError> {
        self.nft.run(&dns_script(&self.layout, Some(port))).await?;
        self.layout.dns_port = Some(port);
        Ok(())
    }

    /// Says which nodes see pods' own addresses.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn set_neighbours(
        &mut self,
        neighbours: BTreeSet<Ipv4Addr>,
    ) -> Result<(), DataplaneError> {
        if self.layout.neighbours == neighbours {
            return Ok(());
        }
        self.layout.neighbours = neighbours;
        if self.known {
            let script = neighbours_script(&self.layout.table, &self.layout.neighbours);
            self.known = false;
            self.nft.run(&script).await?;
            self.known = true;
        }
        Ok(())
    }

    /// Removes the table.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn delete(&mut self) -> Result<(), DataplaneError> {
        let table = &self.layout.table;
        self.nft
            .run(&format!("add table ip {table}\ndelete table ip {table}\n"))
            .await?;
        self.book = Book::default();
        self.known = false;
        Ok(())
    }

    /// The names of all IPv4 tables.
    ///
    /// # Errors
    /// What `nft` said.
    pub(super) async fn all(&self) -> Result<BTreeSet<String>, DataplaneError> {
        self.nft.tables().await
    }

    async fn end_stale_flows(&mut self) {
        if let Some(fronts) = self.book.take_fronts()
            && let Err(error) = conntrack::end_stale(fronts).await
        {
            tracing::warn!(%error, "UDP flows could not be ended; steady senders may miss a new pod");
        }
        if let Some(closed) = self.book.take_closed()
            && let Err(error) = conntrack::end_unanswered(closed).await
        {
            tracing::warn!(%error, "attempts to connect could not be ended; a few may miss a new pod");
        }
    }

    async fn transact(&mut self, wanted: &Wanted) -> Result<(), DataplaneError> {
        let change = self.book.plan(&self.layout, wanted);
        let script = &change.script;
        if !script.is_empty() {
            // Unknown until the answer is here: a caller may stop waiting for it.
            self.known = false;
            let result = self.nft.run(script).await;
            self.known = result.as_ref().err().is_none_or(is_too_long);
            result?;
        }
        self.book.commit(change);
        Ok(())
    }

    async fn in_parts(&mut self, wanted: Wanted) -> Result<(), DataplaneError> {
        let (removed, kept): (Vec<_>, Vec<_>) = wanted
            .into_iter()
            .partition(|(_, fragment)| fragment.is_none());
        let all: Vec<(Owner, Option<Fragment>)> = removed.into_iter().chain(kept).collect();
        let mut parts = vec![all];
        while let Some(mut part) = parts.pop() {
            let wanted: Wanted = part.iter().cloned().collect();
            match self.transact(&wanted).await {
                Ok(()) => {}
                Err(error) if is_too_long(&error) && part.len() > 1 => {
                    let second = part.split_off(part.len() / 2);
                    parts.push(second);
                    parts.push(part);
                }
                Err(error) => {
                    self.known = false;
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Takes the table from whatever it is to what the book says.
    async fn rewrite(&mut self) -> Result<(), DataplaneError> {
        self.book.doubt_flows();
        let present = self
            .nft
            .present(&self.layout.table)
            .await?
            .unwrap_or_default();
        let result = self
            .nft
            .run(&self.book.resync(&self.layout, &present))
            .await;
        match result {
            Ok(()) => self.known = true,
            Err(error) if is_too_long(&error) => self.rewrite_in_parts(&present).await?,
            Err(error) => {
                tracing::warn!(%error, "the table of service rules does not fit; it is replaced");
                let table = &self.layout.table;
                let script = self.book.resync(&self.layout, &Present::default());
                self.nft
                    .run(&format!(
                        "add table ip {table}\ndelete table ip {table}\n{script}"
                    ))
                    .await?;
                self.known = true;
            }
        }
        Ok(())
    }

    /// The fixed part first, then the owners in as many transactions as it takes: services refuse
    /// connections for the moment between.
    async fn rewrite_in_parts(&mut self, present: &Present) -> Result<(), DataplaneError> {
        let book = std::mem::take(&mut self.book);
        let result = self.nft.run(&self.book.resync(&self.layout, present)).await;
        self.known = result.is_ok();
        let result = match result {
            Ok(()) => self.in_parts(book.wanted()).await,
            Err(error) => Err(error),
        };
        if result.is_err() {
            self.book = book;
            self.known = false;
        }
        result
    }
}

fn is_too_long(error: &DataplaneError) -> bool {
    matches!(error, DataplaneError::Kernel { detail, .. } if detail.contains(TOO_LONG))
}
