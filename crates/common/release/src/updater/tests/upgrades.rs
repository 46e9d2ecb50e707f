use super::{Machine, confirm, finish, install, install_by_hand, stage, undo};
use crate::failure::Failure;
use crate::protocol::{Action, Phase};
use std::fs;

const THERE_AND_BACK: &str = "server 1.1.0, agent 1.1.0, server 1.0.0, agent 1.0.0";

#[test]
fn another_build_of_the_same_version_is_installed_and_final_after_finish() {
    let mut machine = Machine::new();
    assert_eq!(machine.mailbox.status().unwrap(), None);
    let digest = machine.begin_trial("1.0.0+b");
    machine.order(confirm(&digest)).unwrap();
    machine.wait(3600);
    assert_eq!(machine.status().phase, Phase::Confirmed);
    assert!(!machine.updater.may_hand_over());
    let next = machine.deliver("2.0.0");
    assert!(matches!(
        machine.order(stage(&next)),
        Err(Failure::Busy { .. })
    ));

    fs::write(machine.path("finish-fails"), "").unwrap();
    assert!(matches!(
        machine.order(finish(&digest)),
        Err(Failure::FinishFailed { .. })
    ));
    fs::remove_file(machine.path("finish-fails")).unwrap();
    machine.order(finish(&digest)).unwrap();
    assert_eq!(machine.order(undo(&digest)), Err(Failure::Finished));
    assert_eq!(
        machine.log(),
        "server 1.0.0+b, agent 1.0.0+b, finish 1.0.0+b"
    );
    assert!(machine.is_clean() && machine.updater.may_hand_over());

    // A commit that sorts earlier does not make a build older.
    machine.begin_trial("1.0.0+a");
}

#[test]
fn an_unconfirmed_version_is_rolled_back_and_a_late_confirmation_fails() {
    let mut machine = Machine::new();
    let digest = machine.begin_trial("1.1.0");
    machine.wait(59);
    assert_eq!(machine.status().phase, Phase::Trial);
    machine.wait(1);
    assert_eq!(machine.log(), THERE_AND_BACK);
    assert_eq!(
        machine.order(confirm(&digest)),
        Err(Failure::NotConfirmed { seconds: 60 })
    );
    assert!(machine.is_clean());
}

#[test]
fn a_rollback_works_when_the_record_cannot_be_written() {
    let mut machine = Machine::new();
    let digest = machine.begin_trial("1.1.0");
    fs::create_dir(machine.path("updater/private/record.json.new")).unwrap();
    machine.restart_updater();
    assert!(matches!(
        machine.order(confirm(&digest)),
        Err(Failure::Io { .. })
    ));
    machine.wait(60);
    assert_eq!(machine.log(), THERE_AND_BACK);
}

#[test]
fn a_version_that_keeps_crashing_the_machine_is_rolled_back() {
    let mut machine = Machine::new();
    machine.begin_trial("1.1.0");
    for _ in 0..3 {
        machine.restart_updater();
    }
    machine.wait(0);
    assert_eq!(machine.log(), THERE_AND_BACK);
    assert_eq!(
        machine.status().rolled_back,
        Some(Failure::Interrupted { times: 3 })
    );
}

#[test]
fn a_failed_restart_rolls_back_and_only_that_service_is_retried() {
    let mut machine = Machine::new();
    let digest = machine.deliver("1.1.0");
    machine.order(stage(&digest)).unwrap();
    fs::write(machine.path("agent-fails"), "").unwrap();
    let order = machine.give(install(&digest));
    machine.wait(0);
    assert!(matches!(
        machine.status().obstacle,
        Some(Failure::RestartFailed { .. })
    ));
    fs::remove_file(machine.path("agent-fails")).unwrap();
    assert!(matches!(
        machine.answer(&order),
        Err(Failure::RestartFailed { .. })
    ));
    assert_eq!(machine.log(), "server 1.1.0, server 1.0.0, agent 1.0.0");
}

#[test]
fn every_order_survives_a_crash_between_a_step_and_its_record() {
    for (steps, is_undone) in (0..3).flat_map(|steps| [(steps, false), (steps, true)]) {
        let mut machine = Machine::new();
        let digest = machine.deliver("1.1.0");
        let (last, end) = if is_undone {
            (undo(&digest), "agent 1.0.0")
        } else {
            (finish(&digest), "finish 1.1.0")
        };
        for action in [stage(&digest), install(&digest), confirm(&digest), last] {
            let order = machine.give(action);
            for _ in 0..steps {
                machine.updater.tick(machine.now).unwrap();
            }
            machine.updater.step(machine.now).unwrap();
            machine.restart_updater();
            assert_eq!(machine.answer(&order), Ok(()), "{order:?}, step {steps}");
        }
        assert!(machine.log().ends_with(end), "{}", machine.log());
        assert!(machine.is_clean());
    }
}

#[test]
fn a_crash_within_staging_or_the_switch_keeps_the_way_back() {
    for is_renamed in [false, true] {
        let mut machine = Machine::new();
        let (program, staged) = (
            machine.path("bin/pontoon"),
            machine.path("bin/.pontoon-staged"),
        );
        fs::write(&staged, "half").unwrap();
        let digest = machine.deliver("1.1.0");
        machine.order(stage(&digest)).unwrap();
        let order = machine.give(install(&digest));
        machine.updater.tick(machine.now).unwrap();
        fs::hard_link(&program, machine.path("bin/.pontoon-previous")).unwrap();
        if is_renamed {
            fs::rename(&staged, &program).unwrap();
        }
        machine.restart_updater();
        machine.answer(&order).unwrap();
        machine.wait(60);
        assert_eq!(machine.log(), THERE_AND_BACK);
    }
}

#[test]
fn a_late_copy_of_an_answered_order_does_nothing() {
    let mut machine = Machine::new();
    let digest = machine.begin_trial("1.1.0");
    let order = machine.give(undo(&digest));
    machine.answer(&order).unwrap();
    machine.begin_trial("1.1.0");
    machine.mailbox.order(&order).unwrap();
    machine.wait(0);
    assert!(machine.has("1.1.0"));
}

#[test]
fn a_program_installed_by_hand_is_not_rolled_back() {
    let mut machine = Machine::new();
    machine.begin_trial("1.1.0");
    install_by_hand(&machine.path("bin/pontoon"), "1.2.0");
    machine.wait(60);
    assert_eq!(machine.status().version, "1.2.0");
    assert!(machine.has("1.2.0") && machine.is_clean());
}

#[test]
fn an_order_reboots_once_whether_or_not_its_answer_was_recorded() {
    for is_recorded in [false, true] {
        let mut machine = Machine::new();
        let order = machine.give(Action::Reboot {
            boot_id: "first".into(),
        });
        machine.updater.step(machine.now).unwrap();
        if is_recorded {
            machine.wait(0);
        }
        fs::write(machine.path("boot"), "second\n").unwrap();
        machine.restart_updater();
        machine.answer(&order).unwrap();
        assert_eq!(machine.log(), "reboot 1.0.0");
        assert_eq!(machine.status().boot_id, "second");
    }
}
