//! The operator asks for backups and prunes, cancels backups, drains nodes, deletes a PVC and
//! replaces pods.

use super::calls::Call;
use super::facts::{is_stopped, text};
use super::objects::{self, CLAIMS, NODES, PODS, UNUSED};
use super::{Flaw, Keep, Site, Storage};
use crate::chance::Chance;

impl Storage {
    pub(super) fn operate(&self, site: &Site) -> Vec<Call> {
        let (facts, chance) = (&self.facts, &site.chance);
        if facts.claims.is_empty() {
            let keep = match site.flaw {
                Some(Flaw::KeepsTooFew) => Keep { last: 1, daily: 0 },
                _ => self.keep,
            };
            return vec![Call::Write("set up".into(), objects::first(keep))];
        }
        let pods = PODS.into_iter();
        let mut calls: Vec<_> = pods.filter_map(|it| self.keep_pod(it, chance)).collect();
        if let Some(before) = self.requested_before {
            // A cancellation may have been on its way when the faults ended.
            let asks = facts.requested("backup") == before
                || (facts.was_cancelled() && !facts.is_requested("backup"));
            calls.extend(asks.then_some(Call::Backup));
            calls.extend(self.reopen());
            return calls;
        }
        calls.extend((!facts.is_requested("backup") && chance.percent(5)).then_some(Call::Backup));
        calls.extend((!facts.is_requested("check") && chance.percent(5)).then_some(Call::Prune));
        calls.extend((chance.below(200) == 0).then_some(Call::Cancel));
        calls.extend(self.drain(chance));
        if let Some(claim) = facts.claims.get(UNUSED).filter(|_| chance.percent(1)) {
            let deletion = objects::delete("persistentvolumeclaims", claim);
            calls.push(Call::Write("delete a PVC".into(), deletion));
        }
        calls
    }

    /// Now and then a pod is bound in the middle of a move, as by a scheduler that lags.
    fn keep_pod(&self, (name, claims): (&str, &[&str]), chance: &Chance) -> Option<Call> {
        let node = self.facts.node_of(claims[0])?;
        let write = match self.facts.pods.get(name) {
            Some(pod) if pod["spec"]["nodeName"] == node => return None,
            Some(pod) => objects::delete("pods", pod),
            None if is_stopped(&self.facts.claims[claims[0]]) && chance.percent(90) => return None,
            None => objects::pod((name, claims), node, chance.number()),
        };
        Some(Call::Write(format!("replace pod {name}"), write))
    }

    fn is_cordoned(&self, node: &str) -> bool {
        self.facts.nodes[node]["spec"]["unschedulable"] == true
    }

    /// Cordons that arrive late can close all nodes. A move then rightly waits.
    fn reopen(&self) -> Option<Call> {
        NODES.iter().all(|it| self.is_cordoned(it)).then(|| {
            let uncordon = objects::cordon(&self.facts.nodes[NODES[0]], false);
            Call::Write("uncordon".into(), uncordon)
        })
    }

    /// Drains one node after the other, and sometimes gives up.
    fn drain(&self, chance: &Chance) -> Option<Call> {
        let facts = &self.facts;
        let Some(node) = NODES.into_iter().find(|it| self.is_cordoned(it)) else {
            let node = facts.node_of(chance.pick(&CLAIMS)?.0)?;
            let cordon = objects::cordon(&facts.nodes[node], true);
            return Some(Call::Write("cordon".into(), cordon));
        };
        let is_empty = CLAIMS.iter().all(|it| facts.node_of(it.0) != Some(node));
        if is_empty || chance.below(150) == 0 {
            let uncordon = objects::cordon(&facts.nodes[node], false);
            return Some(Call::Write("uncordon".into(), uncordon));
        }
        let pods = facts.pods.values();
        let pods = pods.map(|it| text(&it["metadata"]["uid"]).to_owned());
        let is_idle = !facts.has_move("open") && !facts.has_move("stopped");
        is_idle.then(|| Call::Drain(node, pods.collect()))
    }
}
