//! Probes and lifecycle hooks.

use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::core::v1::{
    Container, ExecAction, GRPCAction, HTTPGetAction, LifecycleHandler, PodSpec, Probe,
    TCPSocketAction,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// Finds what is wrong with a container's probes and hooks.
pub(super) fn validate(
    container: &Container,
    spec: &PodSpec,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let grace = spec.termination_grace_period_seconds.unwrap_or(30);
    if let Some(lifecycle) = &container.lifecycle {
        let path = path.child("lifecycle");
        for (name, hook) in [
            ("postStart", &lifecycle.post_start),
            ("preStop", &lifecycle.pre_stop),
        ] {
            if let Some(hook) = hook {
                self::hook(hook, grace, &path.child(name), errors);
            }
        }
        if let Some(signal) = &lifecycle.stop_signal {
            let system = spec.os.as_ref().map(|os| os.name.as_str());
            stop_signal(signal, system, &path.child("stopSignal"), errors);
        }
    }
    for (name, probe) in [
        ("livenessProbe", &container.liveness_probe),
        ("readinessProbe", &container.readiness_probe),
        ("startupProbe", &container.startup_probe),
    ] {
        let Some(probe) = probe else { continue };
        let path = path.child(name);
        self::probe(probe, &path, errors);
        if name != "readinessProbe"
            && probe
                .success_threshold
                .is_some_and(|threshold| threshold != 1)
        {
            errors.invalid(
                &path.child("successThreshold"),
                probe.success_threshold,
                "must be 1",
            );
        }
        if name == "readinessProbe" && probe.termination_grace_period_seconds.is_some() {
            errors.invalid(
                &path.child("terminationGracePeriodSeconds"),
                probe.termination_grace_period_seconds,
                "must not be set for readinessProbes",
            );
        }
    }
}

fn probe(probe: &Probe, path: &Path<'_>, errors: &mut Errors) {
    let handlers = [
        ("exec", probe.exec.is_some()),
        ("httpGet", probe.http_get.is_some()),
        ("tcpSocket", probe.tcp_socket.is_some()),
        ("grpc", probe.grpc.is_some()),
    ];
    one_handler(&handlers, path, errors);
    let is_other = actions(
        probe.exec.as_ref(),
        probe.http_get.as_ref(),
        probe.tcp_socket.as_ref(),
        path,
        errors,
    );
    if let Some(GRPCAction { port, .. }) = probe.grpc.as_ref().filter(|_| !is_other) {
        errors.check_port(&path.child("grpc").child("port"), *port);
    }
    for (name, value) in [
        ("initialDelaySeconds", probe.initial_delay_seconds),
        ("timeoutSeconds", probe.timeout_seconds),
        ("periodSeconds", probe.period_seconds),
        ("successThreshold", probe.success_threshold),
        ("failureThreshold", probe.failure_threshold),
    ] {
        validation::non_negative(errors, &path.child(name), value.unwrap_or(0).into());
    }
    if probe
        .termination_grace_period_seconds
        .is_some_and(|seconds| seconds <= 0)
    {
        errors.invalid(
            &path.child("terminationGracePeriodSeconds"),
            probe.termination_grace_period_seconds,
            "must be greater than 0",
        );
    }
}

fn hook(hook: &LifecycleHandler, grace: i64, path: &Path<'_>, errors: &mut Errors) {
    let handlers = [
        ("exec", hook.exec.is_some()),
        ("httpGet", hook.http_get.is_some()),
        ("tcpSocket", hook.tcp_socket.is_some()),
        ("sleep", hook.sleep.is_some()),
    ];
    one_handler(&handlers, path, errors);
    let is_other = actions(
        hook.exec.as_ref(),
        hook.http_get.as_ref(),
        hook.tcp_socket.as_ref(),
        path,
        errors,
    );
    if let Some(sleep) = &hook.sleep
        && !is_other
        && !(0..=grace).contains(&sleep.seconds)
    {
        let detail =
            format!("must be non-negative and less than terminationGracePeriodSeconds ({grace})");
        errors.invalid(&path.child("sleep"), sleep.seconds, detail);
    }
}

/// Signals that Linux knows by a name without a number.
const SIGNALS: &[&str] = &[
    "SIGABRT",
    "SIGALRM",
    "SIGBUS",
    "SIGCHLD",
    "SIGCLD",
    "SIGCONT",
    "SIGFPE",
    "SIGHUP",
    "SIGILL",
    "SIGINT",
    "SIGIO",
    "SIGIOT",
    "SIGKILL",
    "SIGPIPE",
    "SIGPOLL",
    "SIGPROF",
    "SIGPWR",
    "SIGQUIT",
    "SIGRTMAX",
    "SIGRTMIN",
    "SIGSEGV",
    "SIGSTKFLT",
    "SIGSTOP",
    "SIGSYS",
    "SIGTERM",
    "SIGTRAP",
    "SIGTSTP",
    "SIGTTIN",
    "SIGTTOU",
    "SIGURG",
    "SIGUSR1",
    "SIGUSR2",
    "SIGVTALRM",
    "SIGWINCH",
    "SIGXCPU",
    "SIGXFSZ",
];

/// Which signals there are depends on the pod's operating system, so that has to be said.
fn stop_signal(signal: &str, system: Option<&str>, field: &Path<'_>, errors: &mut Errors) {
    // Real-time signals are counted from either end: SIGRTMIN+1 to +15, SIGRTMAX-14 to -1.
    let numbered = |start: &str, most: u8| {
        let number = signal.strip_prefix(start);
        number.is_some_and(|number| (1..=most).any(|known| known.to_string() == number))
    };
    match system {
        None => {
            let detail = "may not be set for containers with empty `spec.os.name`";
            errors.forbidden(field, detail);
        }
        Some("windows") if !["SIGKILL", "SIGTERM"].contains(&signal) => {
            let known = ["SIGKILL", "SIGTERM"];
            errors.not_supported(field, signal, &known);
        }
        Some("linux")
            if !SIGNALS.contains(&signal)
                && !numbered("SIGRTMIN+", 15)
                && !numbered("SIGRTMAX-", 14) =>
        {
            errors.not_supported(field, signal, SIGNALS);
        }
        Some(_) => {}
    }
}

fn one_handler(handlers: &[(&str, bool)], path: &Path<'_>, errors: &mut Errors) {
    let mut set = handlers.iter().filter(|(_, set)| *set);
    if set.next().is_none() {
        errors.required(path, "must specify a handler type");
    }
    for (name, _) in set {
        errors.forbidden(
            &path.child(name),
            "may not specify more than 1 handler type",
        );
    }
}

/// Checks the first of these handlers, because any other must go. Tells whether there is one.
fn actions(
    exec: Option<&ExecAction>,
    http: Option<&HTTPGetAction>,
    tcp: Option<&TCPSocketAction>,
    path: &Path<'_>,
    errors: &mut Errors,
) -> bool {
    let http = http.filter(|_| exec.is_none());
    let tcp = tcp.filter(|_| exec.is_none() && http.is_none());
    if exec.is_some_and(|exec| exec.command.as_ref().is_none_or(Vec::is_empty)) {
        errors.required(&path.child("exec").child("command"), "");
    }
    if let Some(http) = http {
        let path = path.child("httpGet");
        if http.path.as_deref().unwrap_or("").is_empty() {
            errors.required(&path.child("path"), "");
        }
        port(&http.port, &path.child("port"), errors);
        let scheme = http.scheme.as_deref().unwrap_or("");
        errors.check_choice(&path.child("scheme"), scheme, &["HTTP", "HTTPS"]);
        // Kubernetes leaves the index out of this path.
        let headers = path.child("httpHeaders");
        for header in http.http_headers.iter().flatten() {
            let good = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
            if header.name.is_empty() || !header.name.bytes().all(good) {
                errors.invalid(
                    &headers,
                    &header.name,
                    "a valid HTTP header must consist of alphanumeric characters or '-' (e.g. 'X-Header-Name', regex \
                     used for validation is '[-A-Za-z0-9]+')",
                );
            }
        }
    }
    if let Some(tcp) = tcp {
        port(&tcp.port, &path.child("tcpSocket").child("port"), errors);
    }
    exec.is_some() || http.is_some() || tcp.is_some()
}

pub(in crate::kinds) fn port(port: &IntOrString, field: &Path<'_>, errors: &mut Errors) {
    match port {
        IntOrString::Int(number) => errors.check_port(field, *number),
        IntOrString::String(name) => errors.check_format(field, name, format::port_name),
    }
}
