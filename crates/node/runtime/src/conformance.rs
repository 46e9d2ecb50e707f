//! What every runtime must do.
//!
//! A runtime's own tests implement [`Subject`] and call
//! [`conformance_suite!`](crate::conformance_suite) with a function that makes one; each case
//! becomes a test. Cases about something a runtime cannot do on this node check instead that it
//! says so.

pub mod attach;
pub mod attempts;
pub mod case;
pub mod devices;
pub mod edits;
pub mod exec;
pub mod images;
pub mod kernel;
pub mod limits;
pub mod logs;
pub mod mounts;
#[doc(hidden)]
pub mod options;
pub mod own_users;
pub mod paths;
pub mod processes;
pub mod profiles;
pub mod program;
pub mod recovery;
pub mod rights;
pub mod sample;
#[doc(hidden)]
pub mod specs;
pub mod start;
pub mod stop;
pub mod users;

pub use case::{Case, Subject};

/// Makes a test of every case of the suite. The argument is the path of a function without
/// parameters that returns a future of a [`Subject`].
#[macro_export]
macro_rules! conformance_suite {
    ($factory:path) => {
        $crate::conformance_cases! { $factory;
            start: a_program_that_ends_with_zero_is_completed, a_program_that_fails_keeps_its_code,
                a_crash_is_128_plus_the_signal, a_running_container_is_listed, a_missing_command_is_a_start_error,
                a_file_that_is_not_executable_cannot_run, a_missing_working_directory_is_made,
                a_missing_working_directory_is_a_start_error,
                a_malformed_image_name_is_refused, a_container_needs_a_sandbox, the_same_sandbox_is_made_once,
                one_attempt_runs_once, attempts_are_separate, the_environment_is_given,
                the_working_directory_is_given;
            stop: a_program_ends_by_term, a_program_that_heeds_term_ends_with_its_code,
                a_deaf_program_is_killed_after_its_grace, without_grace_it_is_killed, stopping_is_idempotent,
                a_program_without_a_handler_serves_its_clients, a_program_with_a_client_is_killed_after_its_grace,
                descendants_die_when_the_container_is_stopped, descendants_die_when_the_program_ends,
                removal_is_idempotent_and_refuses_what_runs, a_stopped_sandbox_runs_nothing;
            logs: both_streams_are_logged, a_last_line_without_an_end_is_partial,
                a_long_line_is_cut_and_joins_again, binary_output_is_kept;
            exec: an_exec_has_streams_and_a_code, an_exec_sees_the_environment, an_exec_takes_input,
                an_exec_with_a_terminal_knows_its_size, an_exec_of_a_missing_command_is_refused,
                an_exec_needs_a_running_container, a_dropped_exec_is_killed, an_exec_ends_with_its_container,
                what_an_exec_started_goes_with_its_caller, what_an_exec_leaves_running_stays;
            attach: a_terminal_can_be_attached_to, input_ends_with_the_first_who_had_some;
            limits: too_much_memory_is_oom_killed, a_cpu_limit_throttles, a_pids_limit_holds, usage_is_measured,
                a_container_can_be_frozen;
            mounts: a_volume_appears_at_any_path, a_read_only_volume_refuses_writes, network_files_are_the_pods_own,
                a_volume_inside_another_is_shown_whatever_the_order;
            users: a_user_has_the_groups_of_its_account, a_user_has_a_home, any_user_can_open_its_output;
            processes: containers_can_share_their_processes, a_container_can_see_the_nodes_processes;
            images: an_image_has_a_program, an_image_has_an_environment, an_image_has_a_user,
                an_image_has_a_stop_signal, layers_lie_on_each_other, attempts_do_not_see_each_others_files,
                a_read_only_root_refuses_writes, capabilities_are_the_pods_choice,
                a_profile_filters_system_calls, the_nodes_files_are_out_of_reach, devices_are_the_usual_ones, images_are_listed_and_removed,
                a_loaded_image_comes_back_from_its_export,
                a_mounted_device_can_be_opened, containers_share_memory;
            rights: an_exec_has_the_rights_of_the_program, no_visible_process_has_more_rights,
                a_numeric_user_is_never_a_name;
            devices: a_device_that_a_container_makes_does_not_open, a_read_only_device_refuses_writes,
                the_nodes_device_files_cannot_be_changed, a_volume_at_dev_is_left_as_it_is;
            edits: hooks_run_in_order_and_reach_the_root, a_hook_that_fails_or_hangs_ends_the_start,
                a_device_file_has_its_owner_and_a_mount_its_options;
            options: a_container_and_its_commands_get_dockers_options,
                a_container_may_open_as_many_files_as_the_agent, a_kept_layer_outlives_its_attempt;
            kernel: control_groups_are_read_only_and_show_the_limits, the_kernels_settings_are_read_only_or_hidden;
            profiles: a_seccomp_profile_of_the_node_holds, a_container_waits_for_its_seccomp_profile,
                a_program_of_32_bits_runs_under_the_default_profile, apparmor_confines_unless_the_pod_says_otherwise,
                a_container_waits_for_its_apparmor_profile;
            own_users: each_pod_has_ids_of_its_own, files_keep_their_owners, the_pods_processes_share_its_users,
                a_sandbox_without_own_users_is_refused;
            paths: a_closed_working_directory_is_entered, declared_volumes_are_writable_in_a_read_only_root,
                a_volume_follows_a_dangling_link_inside_the_root;
            recovery: a_running_container_is_found_again, an_end_after_a_restart_is_told, an_end_is_remembered,
                a_failed_start_is_remembered, a_killed_supervisor_ends_the_container_once;
        }
    };
}

/// The list of [`conformance_suite!`](crate::conformance_suite) written out. A runtime that starts
/// nothing, for which only a part can hold, writes its own.
#[macro_export]
macro_rules! conformance_cases {
    ($factory:path; $($module:ident: $($case:ident),+;)+) => {
        $(mod $module {
            use super::*;
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $case() {
                let case = $crate::conformance::Case::new($factory().await).await;
                $crate::conformance::$module::$case(case).await;
            })+
        })+
    };
}
