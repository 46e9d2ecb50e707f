//! The conditions that steps wait for.

use crate::cluster::Cluster;
use crate::journal::now;
use crate::limits::{ANSWERS_IN_A_ROW, MACHINES};
use crate::machines::NAMES;
use crate::programs::get;
use anyhow::{Context as _, Result, ensure};
use pontoon_campaign::{has_condition, items};
use pontoon_nemesis::host::{Host, address};
use serde_json::Value;

impl Cluster {
    /// Waits until everything works, with the kubeconfig of this machine.
    pub(crate) fn settle(&mut self, machine: usize) -> Result<()> {
        self.eventually("all machines are back", |it| it.check_machines(machine))?;
        self.await_rollout()?;
        let since = now();
        self.eventually("the API takes a write", |it| it.clients.write_api())?;
        self.database_machine()?;
        self.eventually("the site and the singletons are back", |cluster| {
            let history = &cluster.history;
            for path in &history.paths {
                let mut recent = history.requests.iter().filter(|it| it.at > since);
                let is_served = recent.any(|it| it.path == *path && it.outcome.is_ok());
                ensure!(is_served, "{path} does not answer");
            }
            for name in &history.singletons {
                let mut own = history.processes.iter().filter(|it| it.workload == *name);
                ensure!(own.any(|it| it.to > since), "{name} has no process");
            }
            (0..MACHINES).try_for_each(|gateway| cluster.check_site(gateway))
        })?;
        self.machines.hosts[..MACHINES]
            .iter()
            .try_for_each(Host::note_control_groups)
    }

    /// Repeats a query that changes nothing: a change of leader can outlast its timeout.
    pub(crate) fn await_json(&mut self, words: &str) -> Result<Value> {
        self.eventually(&format!("`{words}` answers"), |it| it.clients.json(words))
    }

    /// Waits until the database takes a write, and returns where it runs.
    pub(crate) fn database_machine(&mut self) -> Result<usize> {
        self.eventually("the database takes a write", |it| {
            it.clients.write_database()
        })
    }

    /// Waits until the other machines serve the site and take writes.
    pub(crate) fn await_service_without(&mut self, machine: usize) -> Result<()> {
        self.eventually("the other machines serve", |it| {
            let mut others = (0..MACHINES).filter(|other| *other != machine);
            others.try_for_each(|other| it.check_site(other))?;
            it.clients.write_api()
        })
    }

    /// Waits until `why` names what this step broke.
    pub(crate) fn await_finding(&mut self) -> Result<()> {
        self.eventually("`why` names the cause", |it| {
            let report = it.clients.diagnose();
            ensure!(it.disruption.is_named_in(&report), "{report}");
            Ok(())
        })
    }

    pub(crate) fn await_no_finding(&mut self) -> Result<()> {
        self.eventually("`why` finds no fault", |it| {
            let report = it.clients.json("why")?;
            ensure!(report["faults"] == 0, "{report}");
            Ok(())
        })
    }

    pub(crate) fn await_rollout(&mut self) -> Result<()> {
        self.eventually("the workloads are rolled out", |it| {
            for workload in items(&it.clients.json("get deployments,statefulsets")?["items"]) {
                let (metadata, status) = (&workload["metadata"], &workload["status"]);
                let mut counts = ["replicas", "updatedReplicas", "readyReplicas"].into_iter();
                let is_done = status["observedGeneration"] == metadata["generation"]
                    && counts.all(|count| status[count] == workload["spec"]["replicas"]);
                ensure!(is_done, "{} has {status}", metadata["name"]);
            }
            Ok(())
        })
    }

    pub(crate) fn check_site(&self, gateway: usize) -> Result<()> {
        let (name, host) = (NAMES[gateway], address(gateway).to_string());
        for _ in 0..ANSWERS_IN_A_ROW {
            let page = get(&host, "/").with_context(|| format!("ask {name}"))?;
            ensure!(page == self.page, "{name} serves {page}, not {}", self.page);
        }
        Ok(())
    }

    /// All servers vote, all nodes are ready since their last boot, and all run the right build.
    pub(crate) fn check_machines(&self, kubeconfig_of: usize) -> Result<()> {
        self.copy_kubeconfig(kubeconfig_of)?;
        let nodes = self.clients.json("get nodes")?;
        let nodes = items(&nodes["items"]);
        ensure!(nodes.len() == MACHINES, "there are {} nodes", nodes.len());
        for (node, host) in nodes.iter().zip(&self.machines.hosts) {
            let (name, status) = (host.name(), &node["status"]);
            let boot = host.enter(&["cat", "/proc/sys/kernel/random/boot_id"])?;
            let has_reported = status["nodeInfo"]["bootID"] == boot.trim();
            ensure!(has_reported, "{name} has not reported since its boot");
            ensure!(
                has_condition(node, "Ready"),
                "{name}: {}",
                status["conditions"]
            );
            let taints = &node["spec"]["taints"];
            ensure!(items(taints).is_empty(), "{name} has the taints {taints}");
        }
        let status = self.clients.json("cluster status")?;
        let members = items(&status["members"]).iter();
        let voters = members.filter(|it| it["voter"] == true && it["state"] == "up");
        ensure!(voters.count() == MACHINES, "{status}");
        for (machine, name) in NAMES.into_iter().enumerate().take(MACHINES) {
            let builds = self.machines.control(machine, &["builds"])?;
            let is_right = builds.lines().eq([self.build.as_str(); 2]);
            ensure!(is_right, "{name} runs {builds:?}, not {}", self.build);
        }
        Ok(())
    }
}
