//! From the objects of a cluster to the table, and to what their authors are told.

use crate::entry::Entry;
use crate::gateway::Gateways;
use crate::limits::{PROBLEM_BYTES, PROBLEMS};
use crate::object::{Kind, Name};
use crate::secrets::{CHALLENGE_LABEL, SYSTEM};
use crate::sites::Sites;
use crate::store::{Reader, Reads, Selection};
use crate::tenancy::Tenancy;
use crate::{Port, Store, compat, ingress};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::IpAddr;

/// The service in `kube-system` whose address stands for those of the nodes.
const SHARED_SERVICE: &str = "pontoon-gateway";

/// What became of an object that Pontoon serves.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// What its author should mend.
    pub problems: Vec<String>,
    /// The LoadBalancer service that must exist to hold the address of a Gateway.
    pub service: Option<Value>,
    /// The status of a kind of Gateway API, without times and shared addresses.
    pub(crate) status: Value,
    /// Those of the problems that are only a setting without effect.
    pub(crate) ignored: Vec<String>,
    /// An Ingress without a class, which another controller may serve too.
    pub(crate) classless: bool,
}

/// The result of a compilation.
pub struct Compiled {
    /// The table, by keys that stay the same from one compilation to the next.
    pub entries: BTreeMap<String, compat::Entry>,
    /// The reports of the kinds in [`crate::Kind`]. [`Self::report`] knows all kinds.
    pub reports: BTreeMap<crate::Name, Report>,
    /// The address to publish instead of those of the nodes.
    pub shared_address: Option<IpAddr>,
    /// The ports that Ingresses and listeners use at the addresses of the nodes.
    pub shared_ports: BTreeSet<Port>,
    /// Who owns which host name.
    pub tenancy: Tenancy,
    table: BTreeMap<String, Entry>,
    pub(crate) all_reports: BTreeMap<Name, Report>,
    reads: Reads,
}

pub(crate) struct Compiler<'a> {
    pub(crate) reader: Reader<'a>,
    pub(crate) sites: Sites,
    pub(crate) tenancy: Tenancy,
    /// Certificates and challenges.
    pub(crate) entries: BTreeMap<String, Entry>,
    reports: BTreeMap<Name, Report>,
}

/// [`Compiled::entries`] in the current form.
#[must_use]
pub const fn table(compiled: &Compiled) -> &BTreeMap<String, Entry> {
    &compiled.table
}

impl Compiled {
    /// As [`Self::of`], but [`Self::entries`] and [`Self::reports`], which are copies, stay empty.
    #[doc(hidden)]
    #[must_use]
    pub fn without_entries(store: &dyn Store, earlier: Option<&Self>) -> Self {
        let mut reader = Reader::new(store, earlier.map(|earlier| &earlier.reads));
        let mut compiler = Compiler {
            tenancy: Tenancy::read(&mut reader),
            reader,
            sites: Sites::default(),
            entries: BTreeMap::new(),
            reports: BTreeMap::new(),
        };
        // The first to name a port and host decides what happens to TLS there.
        let mut gateways = Gateways::open(&mut compiler);
        gateways.attach(&mut compiler, Kind::TLSRoute);
        ingress::compile(&mut compiler);
        gateways.attach(&mut compiler, Kind::HTTPRoute);
        gateways.attach(&mut compiler, Kind::GRPCRoute);
        gateways.attach(&mut compiler, Kind::TCPRoute);
        gateways.attach(&mut compiler, Kind::UDPRoute);
        gateways.report(&mut compiler);
        compiler.sites.prefer_guarded();
        compiler.sites.close_refused(&compiler.tenancy);
        compiler.sites.close_unserved();
        for (name, problem) in compiler.sites.separate(&mut compiler.tenancy) {
            compiler.complain(&name, problem);
        }
        compiler.add_challenges();
        let shared_ports = compiler.sites.shared_ports();
        let shared_address = compiler.address_of(SYSTEM, SHARED_SERVICE);
        compiler.entries.extend(compiler.sites.into_entries());
        Self {
            entries: BTreeMap::new(),
            table: compiler.entries,
            reports: BTreeMap::new(),
            shared_address,
            shared_ports,
            tenancy: compiler.tenancy,
            all_reports: compiler.reports,
            reads: compiler.reader.reads,
        }
    }

    /// What became of an object. Those of other controllers have no report.
    #[must_use]
    pub fn report(&self, name: &Name) -> Option<&Report> {
        self.all_reports.get(name)
    }

    /// Whether nothing that it has read is different in `store`.
    #[must_use]
    pub fn is_current(&self, store: &dyn Store) -> bool {
        let address = |json: &bytes::Bytes| json.as_ptr();
        let same = |a: &[_], b: &[_]| a.iter().map(address).eq(b.iter().map(address));
        let reads = &self.reads;
        (reads.answers.iter()).all(|(query, answer)| same(&store.select(query), answer))
            && (reads.isolations.iter()).all(|(alias, policy)| store.isolation(alias) == *policy)
    }

    /// Whether each object of a resource that no [`Query`](crate::Query) can name can change the result.
    #[must_use]
    pub fn depends_on_custom(&self, resource: &str) -> bool {
        crate::Kind::of(resource).is_none()
            && resource != crate::tenancy::RESOURCE
            && self.has_listed(resource)
    }

    fn has_listed(&self, resource: &str) -> bool {
        (self.reads.answers).contains_key(&Selection::All(resource.to_owned()))
    }

    /// Whether the network policies and services of a namespace can change the result.
    #[must_use]
    pub fn leads_into(&self, namespace: &str) -> bool {
        let mut aliases = self.reads.isolations.keys();
        aliases.any(|alias| alias.namespace == namespace)
    }

    /// Whether a change of this object can change the result.
    #[must_use]
    pub fn depends_on(
        &self,
        kind: impl Into<Kind>,
        namespace: &str,
        name: &str,
        has_label: impl Fn(&str) -> bool,
    ) -> bool {
        let kind: Kind = kind.into();
        let one = Selection::One(Name::new(kind, namespace, name));
        self.has_listed(kind.resource())
            || self.reads.answers.contains_key(&one)
            || (kind == Kind::Secret && has_label(CHALLENGE_LABEL))
    }
}

impl Compiler<'_> {
    pub(crate) fn report(&mut self, name: &Name) -> &mut Report {
        self.reports.entry(name.clone()).or_default()
    }

    /// Reports a setting that is left out, and harms no request.
    pub(crate) fn ignore(&mut self, name: &Name, problem: impl Display) {
        let known = self.report(name).problems.len();
        self.complain(name, problem);
        let report = self.report(name);
        report.ignored.extend(report.problems.get(known).cloned());
    }

    pub(crate) fn complain(&mut self, name: &Name, problem: impl Display) {
        let mut problem = problem.to_string();
        problem.truncate(problem.floor_char_boundary(PROBLEM_BYTES));
        let problems = &mut self.report(name).problems;
        if problems.len() < PROBLEMS && !problems.contains(&problem) {
            problems.push(problem);
        }
    }
}
