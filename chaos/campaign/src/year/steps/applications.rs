//! Steps in which the site fails while all machines and pods run. Each lasts until the oracle has
//! judged `why`.

use crate::cluster::Cluster;
use crate::limits::{MACHINES, ORACLE_ANSWERS};
use crate::machines::asset;
use crate::programs::get;
use anyhow::{Result, ensure};
use pontoon_nemesis::host::address;

impl Cluster {
    pub(super) fn delete_service(&mut self) -> Result<String> {
        let form = self.hold_outage(|it| it.pontoon("delete service web"))?;
        self.pontoon("undo -n default --yes --summary")?;
        Ok(form)
    }

    pub(super) fn block_site(&mut self) -> Result<String> {
        let form = self.hold_outage(|it| it.apply("deny-web.yaml", &[]))?;
        self.pontoon("delete networkpolicy deny-web")?;
        Ok(form)
    }

    /// `shop.py` serves the site, and a request for `trigger` breaks it. No object changes then.
    pub(super) fn break_shop(&mut self, trigger: &str) -> Result<String> {
        std::fs::copy(asset("shop.py"), self.machines.path("shop.py"))?;
        self.apply("shop.yaml", &[])?;
        self.eventually("the shop is ready", |it| {
            it.clients.query("wait pod/shop --for=condition=Ready")
        })?;
        let page = self.page.clone();
        self.switch_site("shop", "shop@".to_owned())?;
        let form = self.hold_outage(|_| get(&address(0).to_string(), trigger).map(drop))?;
        self.switch_site("web", page)?;
        self.pontoon("delete pod/shop pvc/shop")?;
        Ok(form)
    }

    fn switch_site(&mut self, app: &str, page: String) -> Result<()> {
        let patch = serde_json::json!({"spec": {"selector": {"app": app}}});
        self.pontoon(&format!("patch service web -p {patch}"))?;
        self.page = page;
        self.eventually("the gateways follow", |it| {
            (0..MACHINES).try_for_each(|gateway| it.check_site(gateway))
        })
    }

    fn hold_outage(&mut self, inject: impl FnOnce(&mut Self) -> Result<()>) -> Result<String> {
        // A fault from an earlier step would satisfy the oracle.
        self.await_no_finding()?;
        let before = self.oracle.summary(&self.history).reported;
        inject(self)?;
        let verdict = self.eventually("the outage has lasted long enough", |it| {
            let summary = it.oracle.summary(&it.history);
            let verdict = summary.verdict();
            ensure!(
                summary.reported >= before + ORACLE_ANSWERS || !verdict.is_valid(),
                "{summary}"
            );
            Ok(verdict)
        })?;
        ensure!(verdict.is_valid(), "{verdict}");
        let report = self.await_json("why")?;
        let object = &report["findings"][0]["object"];
        Ok(format!("`why` names {} {}", object["kind"], object["name"]))
    }
}
