use super::{Files, convert, template};
use pontoon_types::internal::container_options::{
    ALLOW_SYSCTLS, ContainerOptions, DEVICES, GROUPS, KEEP_WRITABLE_LAYER, PIDS_LIMIT, TMPFS,
    ULIMITS,
};

#[test]
fn dockers_options_become_annotations_that_the_server_accepts() {
    for (keys, key, end) in [
        ("", KEEP_WRITABLE_LAYER, "true"),
        (
            "sysctls: [net.ipv4.conf.all.src_valid_mark=1]",
            ALLOW_SYSCTLS,
            "true",
        ),
        (
            "ulimits: {memlock: -1, nofile: {soft: 1, hard: 2}}",
            ULIMITS,
            "memlock=-1,nofile=1:2",
        ),
        ("pids_limit: 5", PIDS_LIMIT, "5"),
        ("deploy: {resources: {limits: {pids: 6}}}", PIDS_LIMIT, "6"),
        ("group_add: [video, 7]", GROUPS, "video"),
        ("shm_size: 1g", TMPFS, ":noexec,nosuid"),
        ("tmpfs: [/a, /b]", TMPFS, ":noexec,nosuid"),
        (
            "tmpfs: ['/a:exec,mode=700,uid=5,size=1m']",
            TMPFS,
            ":mode=700,nosuid,uid=5",
        ),
        (
            "volumes: [{type: tmpfs, target: /a, tmpfs: {mode: 01770}}]",
            TMPFS,
            ",mode=1770",
        ),
        (
            "devices: [/dev/dri, {source: /dev/x, permissions: r}]",
            DEVICES,
            "/dev/dri,/dev/x:/dev/x:r",
        ),
    ] {
        let pod = template(&convert(keys, ""), "a");
        let value = pod["metadata"]["annotations"][key].as_str().unwrap();
        assert!(value.ends_with(end), "{keys}: {value}");
        assert_eq!(ContainerOptions::default().read(key, value), Ok(()));
    }
}

#[test]
fn what_docker_refuses_is_refused_with_its_line() {
    for keys in [
        "sysctls: [vm.max_map_count=1]",
        "network_mode: host, sysctls: [net.ipv4.ip_forward=1]",
        "ulimits: {nofile: {soft: 2, hard: 1}}",
        "ulimits: {files: 1}",
        "pids_limit: many",
        "tmpfs: ['/a:mode=9']",
        "devices: [/etc/passwd]",
    ] {
        assert_eq!(Files(&[]).convert(keys, "", None).unwrap_err().at.line, 2);
    }
}

#[test]
fn a_privileged_service_waits_only_for_devices_that_it_renames() {
    let keys = "privileged: true, devices: ['/dev/a:/dev/a', /dev/b, '/dev/c:/dev/d']";
    let pod = template(&convert(keys, ""), "a");
    assert_eq!(pod["metadata"]["annotations"][DEVICES], "/dev/c:/dev/d");
}

#[test]
fn only_hardware_ties_a_service_to_its_node() {
    for (keys, is_tied) in [
        ("devices: [/dev/ttyUSB0]", true),
        ("devices: [/dev/net/tun]", false),
    ] {
        let pod = template(&Files(&[]).convert(keys, "", Some("attic")).unwrap(), "a");
        assert_eq!(pod["spec"].to_string().contains("attic"), is_tied);
        assert_eq!(pod["spec"]["volumes"][0]["hostPath"]["path"], "/dev");
    }
}

#[test]
fn a_users_group_replaces_the_groups_of_the_image() {
    for (keys, policy) in [
        ("user: app", None),
        ("user: 'app:video'", Some("Strict")),
        ("user: '1000:44'", Some("Strict")),
    ] {
        let pod = template(&convert(keys, ""), "a");
        let found = &pod["spec"]["securityContext"]["supplementalGroupsPolicy"];
        assert_eq!(found.as_str(), policy, "{keys}");
    }
}
