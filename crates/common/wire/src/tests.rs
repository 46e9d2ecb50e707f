//! Today's protocol against the released one.
#![allow(clippy::unwrap_used)]

use crate::compat::{notes::*, *};
use crate::current::CAPABILITIES;
use crate::current::node::v1::{self as current, Capabilities, open_tunnel::Request};
use crate::node::v1 as released;
use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, FileDescriptorSet};
use std::any::TypeId;
use std::collections::BTreeSet;
use tonic::metadata::{MetadataMap, MetadataValue};

/// All that a peer relies on, with a line for each field, enum value and method.
fn promises(set: &FileDescriptorSet) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for file in &set.file {
        add_types(
            file.package(),
            &file.message_type,
            &file.enum_type,
            &mut lines,
        );
        for service in &file.service {
            for it in &service.method {
                let input = (it.input_type(), it.client_streaming());
                let output = (it.output_type(), it.server_streaming());
                let path = [file.package(), service.name(), it.name()].join(".");
                lines.insert(format!("{path} {input:?} {output:?}"));
            }
        }
    }
    lines
}

fn add_types(
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
    lines: &mut BTreeSet<String>,
) {
    for message in messages {
        let scope = format!("{scope}.{}", message.name());
        for it in &message.field {
            let oneof = it
                .oneof_index
                .map(|at| message.oneof_decl[usize::try_from(at).unwrap()].name());
            let form = (it.number(), it.label(), it.r#type(), it.type_name(), oneof);
            lines.insert(format!("{scope}.{} {form:?}", it.name()));
        }
        add_types(&scope, &message.nested_type, &message.enum_type, lines);
        lines.insert(scope);
    }
    for it in enums {
        for value in &it.value {
            lines.insert(format!(
                "{scope}.{}.{} {}",
                it.name(),
                value.name(),
                value.number()
            ));
        }
    }
}

/// The promises of the release that `proto/` breaks after an edit of `node.proto`.
fn broken_after(edit: fn(&mut FileDescriptorProto)) -> Vec<String> {
    let released = FileDescriptorSet::decode(&include_bytes!("../released.binpb")[..]).unwrap();
    let mut current = FileDescriptorSet::decode(crate::DESCRIPTORS).unwrap();
    let mut files = current.file.iter_mut();
    edit(files.find(|it| it.name() == "node/v1/node.proto").unwrap());
    Vec::from_iter(&promises(&released) - &promises(&current))
}

#[test]
fn every_released_field_value_and_method_is_unchanged() {
    assert_eq!(broken_after(|_| {}), [""; 0]);
}

#[test]
fn the_comparison_finds_each_kind_of_break() {
    fn message<'a>(file: &'a mut FileDescriptorProto, name: &str) -> &'a mut DescriptorProto {
        file.message_type
            .iter_mut()
            .find(|it| it.name() == name)
            .unwrap()
    }
    let edits: [fn(&mut FileDescriptorProto); 8] = [
        |it| drop(message(it, "Hello").field.remove(0)),
        |it| message(it, "Hello").field[0].number = Some(99),
        |it| message(it, "Hello").field[0].set_type(Type::Bool),
        |it| message(it, "Hello").field[0].set_label(Label::Repeated),
        |it| message(it, "Up").field[0].oneof_index = None,
        |it| message(it, "VolumeOrder").enum_type[0].value[1].number = Some(99),
        |it| it.service[0].method[0].server_streaming = None,
        |it| drop(it.service[0].method.remove(0)),
    ];
    for (number, edit) in edits.into_iter().enumerate() {
        assert_eq!(broken_after(edit).len(), 1, "edit {number}");
    }
}

#[test]
fn only_what_contains_a_change_is_generated_twice() {
    fn same<A: 'static, B: 'static>() -> bool {
        TypeId::of::<A>() == TypeId::of::<B>()
    }
    use {crate::current::raft::v1::raft_client::RaftClient, current::nodes_client::NodesClient};
    assert!(same::<current::VolumeReport, released::VolumeReport>());
    assert!(same::<
        RaftClient<()>,
        crate::raft::v1::raft_client::RaftClient<()>,
    >());
    assert!(!same::<current::Up, released::Up>());
    assert!(!same::<
        NodesClient<()>,
        released::nodes_client::NodesClient<()>,
    >());
}

#[test]
fn metadata_counts_only_for_a_hello_without_capabilities() {
    let mut call = MetadataMap::new();
    let upgraded = |capabilities, call: &MetadataMap| {
        let mut hello = current::Hello {
            capabilities,
            ..Default::default()
        };
        upgrade_hello(&mut hello, call);
        (
            hello.capabilities.unwrap(),
            hello.pod_routes_digest,
            hello.service_digests,
        )
    };
    assert_eq!(upgraded(None, &call), (Capabilities::default(), None, None));
    call.insert("pontoon-pod-routes", 7.into());
    call.insert_bin("pontoon-services-2-bin", MetadataValue::from_bytes(b"d"));
    let shared = Capabilities {
        shared_pod_routes: true,
        ..Default::default()
    };
    assert_eq!(upgraded(None, &call), (shared, Some(7), Some("d".into())));
    assert_eq!(
        upgraded(Some(CAPABILITIES), &call),
        (CAPABILITIES, None, None)
    );
}

#[test]
fn a_relayed_tunnel_takes_the_old_form_only_for_an_old_server() {
    for (request, uid) in [
        (Request::Move(current::MoveTunnel {}), "/move"),
        (Request::Past(current::PastTunnel {}), "/past"),
    ] {
        let open = current::RelayOpen {
            node: "n1".into(),
            request: Some(current::OpenTunnel {
                tunnel_id: String::new(),
                request: Some(request),
            }),
            holder: Some("1 2 spare".into()),
        };
        let (mut sent, mut call) = (open.clone(), MetadataMap::new());
        downgrade_relay(&mut sent, &mut call, CAPABILITIES);
        assert_eq!((&sent, call.len()), (&open, 0));

        downgrade_relay(&mut sent, &mut call, Capabilities::default());
        let old: released::RelayOpen = transcode(&sent).unwrap();
        let read = old.request.clone().unwrap().request.unwrap();
        assert!(matches!(read, released::open_tunnel::Request::Forward(it) if it.pod_uid == uid));
        assert_eq!(call.get("pontoon-tunnel-holder").unwrap(), "1 2 spare");

        let mut received = transcode(&old).unwrap();
        upgrade_relay(&mut received, &call);
        assert_eq!(received, open);
    }
}

#[test]
fn each_call_reads_and_writes_the_json_of_its_note() {
    fn read<T: NoteBody + Clone>(json: &str) -> T {
        let message = T::from_body(json.as_bytes()).unwrap();
        assert_eq!(message.clone().into_body(), json);
        assert!(T::from_body(b"[true]").is_err());
        message
    }
    read::<current::Accepted>("null");
    read::<current::ClockReport>("null");
    read::<current::ClockReport>("-3");
    read::<current::ServerTime>("1800000000");
    read::<current::TrustReport>(r#""ab""#);
    read::<current::PathReport>(r#"{"a":"pods","b":"machine","c":{"lostMillis":9}}"#);
    read::<current::SleepReport>(r#"[["a/b",{"Used":3}],["a/c",{"Idle":7}]]"#);
    read::<current::PodOrigins>(
        r#"{"u":{"namespace_uid":"n","name":"p","labels":{"a":"b"},"owners":["Job/j"]}}"#,
    );
    read::<current::AccessReview>(r#"{"certificate":[1,2],"token":null,"path":"/stats"}"#);
    read::<current::AccessDecision>(r#"{"code":403,"message":"no"}"#);
    let count = read::<current::DeviceReport>(r#"{"a/gpu":[4,3]}"#).devices["a/gpu"];
    assert_eq!((count.capacity, count.allocatable), (4, 3));
    let pod = &read::<current::OriginsRequest>(r#"[["n","p","u"]]"#).pods[0];
    assert_eq!([&pod.namespace, &pod.name, &pod.uid], ["n", "p", "u"]);
}
