//! The timers of pods while the time of day steps.

use crate::stage::{Stage, is_ready, pod, uid};
use serde_json::json;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

const STEPS_SECONDS: [i64; 2] = [-3_600, 3_600];

#[tokio::test(start_paused = true)]
async fn probes_keep_their_period_and_statuses_show_the_time_of_day() {
    for step in STEPS_SECONDS {
        let (stage, _agent, mut session) = Stage::start().await;
        let probe = json!({"exec": {"command": ["check"]}, "failureThreshold": 1});
        let web = json!({"name": "web", "image": "host", "readinessProbe": probe});
        session.run(&pod("web", json!({"containers": [web]}))).await;
        let began = Instant::now();
        stage.clock_ahead.store(step, Ordering::SeqCst);
        stage.runtime.set_exec_result("web", 1, "not well");
        let status = session.until("web", |s| !is_ready(s)).await;
        assert!((9..=10).contains(&began.elapsed().as_secs()), "{step}");
        let mut conditions = status.conditions.unwrap().into_iter();
        let ready = conditions.find(|one| one.type_ == "Ready").unwrap();
        let since = ready.last_transition_time.unwrap().0;
        assert!(stage.world.now().duration_since(since).abs().as_secs() < 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_back_off_and_a_deadline_last_as_long_as_they_say() {
    for step in STEPS_SECONDS {
        let (stage, _agent, mut session) = Stage::start().await;
        let began = Instant::now();
        let web = pod("web", json!({"activeDeadlineSeconds": 60}));
        session.run(&web).await;
        assert!(stage.runtime.exit(&uid("web"), "web", 1));
        session.until_ready_after("web", 1).await;
        stage.clock_ahead.store(step, Ordering::SeqCst);
        let crashed = Instant::now();
        assert!(stage.runtime.exit(&uid("web"), "web", 1));
        session.until_waiting("web", "CrashLoopBackOff").await;
        stage.clock_ahead.store(2 * step, Ordering::SeqCst);
        session.until_ready_after("web", 2).await;
        assert_eq!(crashed.elapsed().as_secs(), 10, "{step}");
        session
            .until("web", |s| s.reason.as_deref() == Some("DeadlineExceeded"))
            .await;
        assert_eq!(began.elapsed().as_secs(), 60, "{step}");
    }
}
