//! Two namespaces with one name. The clock stands still, so only uids and revisions tell them apart.

use super::*;
use crate::suite::front::{Collection, Front, Query};
use futures::StreamExt as _;

impl Stage {
    /// Gives the revision of the deletion.
    pub(super) async fn remove_shop(&self) -> u64 {
        let revision = self.delete("/api/v1/namespaces/shop").await;
        self.remove(is_of_shop).await;
        revision
    }

    /// Makes the namespace, with two ConfigMaps that the robot may read.
    async fn open_shop(&self, names: [&str; 2]) -> u64 {
        let [a, b] = names.map(|name| within("shop", map(name, "1")));
        let revision = self.apply(&[namespace("shop"), a, b]).await;
        self.grant("shop", &["*"], &["configmaps"]).await;
        revision
    }

    /// Afterwards the namespace's own revision does not tell when it was created.
    fn label_shop(&self) {
        let label = |it: &mut Value| it["metadata"]["labels"]["seen"] = "yes".into();
        self.control(["namespaces", "", "shop"], label);
    }

    fn fronts_of_robot(&self) -> [Box<dyn Front>; 2] {
        [
            Box::new(Rest::new(self.server.clone(), robot())),
            Box::new(Grpc::new(self.server.clone(), robot())),
        ]
    }
}

#[tokio::test]
async fn no_revision_or_token_opens_an_earlier_namespace() {
    let (stage, maps) = (Stage::new().await, Collection::new("configmaps", "shop"));
    let earlier = stage.open_shop(["a", "b"]).await;
    let mut paged = Query::page(1, "");
    paged.token = stage.rest.list(&maps, &paged).await.unwrap().token;
    stage.remove_shop().await;
    let own = stage.open_shop(["c", "d"]).await;
    stage.label_shop();
    for front in stage.fronts_of_robot() {
        for query in [&Query::at(earlier), &paged] {
            assert_eq!(front.list(&maps, query).await.unwrap_err().code(), 410);
        }
        for from in [earlier - 1, earlier] {
            let mut watching = front.watch(&maps, &Query::at(0), from).await;
            assert_eq!(watching.next().await.unwrap().unwrap_err().code(), 410);
        }
        assert_eq!(
            front.list(&maps, &Query::at(own)).await.unwrap().names(),
            ["c", "d"]
        );
    }
    let get = wire::GetRequest {
        target: Some(core_target("configmaps", "shop", "a")),
        at_revision: earlier,
    };
    for (who, sees) in [(robot(), false), (admin(), true)] {
        let mut objects = Grpc::new(stage.server.clone(), who).objects;
        assert_eq!(objects.get(get.clone()).await.is_ok(), sees);
    }
}

#[tokio::test]
async fn an_open_watch_does_not_go_on_in_a_later_namespace() {
    let (stage, maps) = (Stage::new().await, Collection::new("configmaps", "shop"));
    for front in stage.fronts_of_robot() {
        stage.apply(&[namespace("shop")]).await;
        stage.grant("shop", &["watch"], &["configmaps"]).await;
        let from = stage.store.view().revision().0;
        let mut watching = front.watch(&maps, &Query::default(), from).await;
        stage.remove_shop().await;
        stage
            .apply(&[namespace("shop"), within("shop", map("theirs", "1"))])
            .await;
        assert_eq!(watching.next().await.unwrap().unwrap_err().code(), 410);
        stage.remove_shop().await;
    }
}

#[tokio::test]
async fn the_history_hides_a_namespace_that_went_in_the_same_second() {
    let (stage, moment) = (Stage::new().await, Duration::from_millis(100));
    stage.open_shop(["a", "b"]).await;
    stage.clock.advance(moment * 2);
    stage.remove_shop().await;
    stage.open_shop(["c", "d"]).await;
    stage.label_shop();
    assert_eq!(
        stage.listed(robot()).await,
        ["admin, tonic apply: created configmap/c, created configmap/d"]
    );
    let recalled = async |who| stage.recalled(who, "shop", moment).await.unwrap();
    assert_eq!(recalled(admin()).await, ["a=1", "b=1"]);
    assert_eq!(recalled(robot()).await, [""; 0]);
}
