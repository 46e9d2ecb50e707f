//! What to type instead, for command lines that clap cannot read: above all what hands that know
//! kubectl type.

use clap::{
    Command,
    error::{ContextKind, ContextValue, ErrorKind},
};
use pontoon_api::kinds;
use pontoon_types::internal::suggest;

/// What kubectl has and this program lacks. Each line has a verb, then its flags and subcommands.
/// `kubectl` stands for no verb, and `*` for no verb and all listed ones.
const KUBECTLS: &str = "\
kubectl autoscale certificate cluster-info auth debug kustomize api-versions plugin
* --allow-missing-template-keys --show-managed-fields --template --cache-dir
* --certificate-authority --client-certificate --client-key --cluster
* --disable-compression --insecure-skip-tls-verify --kuberc --log-flush-frequency
* --match-server-version --password --profile --profile-output --server --tls-server-name
* --token --user --username --v --vmodule --warnings-as-errors -s -v
annotate --field-manager --local
api-resources --cached --categories --sort-by --verbs
apply --all --cascade --force --force-conflicts --grace-period --openapi-patch --overwrite
apply --prune-allowlist --selector --server-side --subresource -l edit-last-applied
apply set-last-applied view-last-applied
attach --pod-running-timeout
config --cluster --flatten --merge --user delete-cluster delete-context delete-user
config get-clusters get-users rename-context set set-cluster set-credentials unset
cp --no-preserve --retries
create --append-hash --edit --raw --save-config --selector --tcp --windows-line-endings -l
create clusterrole clusterrolebinding ingress poddisruptionbudget priorityclass quota role
create rolebinding token loadbalancer
delete --interactive --raw -i
describe --chunk-size
diff --concurrency --field-manager --force-conflicts --prune-allowlist --selector
diff --server-side -l
drain --chunk-size --disable-eviction --skip-wait-for-delete-timeout
edit --field-manager --output --output-patch --save-config --subresource --validate
edit --windows-line-endings -o
events --chunk-size
exec --filename --pod-running-timeout -f
explain --output -o
expose --external-ip --load-balancer-ip --override-type --overrides --save-config
expose --session-affinity
get --chunk-size --output-watch-events --raw --server-print --subresource
label --field-manager --local
logs --insecure-skip-tls-verify-backend --pod-running-timeout
patch --field-manager --local
port-forward --pod-running-timeout
proxy --accept-hosts --accept-paths --address --api-prefix --append-server-path
proxy --disable-filter --keepalive --port --reject-methods --reject-paths --unix-socket --www
proxy --www-prefix -P -p -u -w
replace --cascade --grace-period --raw --save-config --subresource --timeout --wait
rollout --field-manager --output --revision -o
run --annotations --cascade --filename --force --grace-period --image-pull-policy
run --kustomize --leave-stdin-open --override-type --overrides --pod-running-timeout
run --privileged --quiet --recursive --save-config --timeout --wait -R -f -k -q
scale
set --env --field-manager --from --keys --local --overwrite --prefix --resolve -e resources
set selector serviceaccount subject
taint --field-manager --output --validate -o
top --field-selector --show-capacity --show-swap --sum --use-protocol-buffers
wait --local --output -o
";

/// A hint for a command line that was refused; none where clap says enough. `words` are as they
/// were typed.
pub(crate) fn hint(command: &Command, error: &clap::Error, words: &[String]) -> Option<String> {
    let told = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    let word = told(ContextKind::InvalidSubcommand).or_else(|| told(ContextKind::InvalidArg))?;
    let verb = words
        .iter()
        .take_while(|typed| *typed != word)
        .find(|typed| command.find_subcommand(typed).is_some());
    let is_unknown = matches!(
        error.kind(),
        ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument
    );
    if is_unknown && is_kubectls(verb.map_or("kubectl", String::as_str), word) {
        let place = verb.map(|verb| format!(" for {verb}")).unwrap_or_default();
        return Some(format!(
            "kubectl has {word}{place}, and works on the same cluster"
        ));
    }
    match error.kind() {
        ErrorKind::InvalidSubcommand if verb.is_none() && names_a_kind(word) => {
            Some(suggest!("pontoon get {}", word).to_string())
        }
        ErrorKind::UnknownArgument => {
            let verb = verb?;
            match verb.as_str() {
                "exec" if !word.starts_with('-') => {
                    let at = words.iter().position(|typed| typed == word)?;
                    let exec = suggest!("pontoon").with_argv(&words[..at]);
                    let command = suggest!(exec => "--").with_argv(&words[at..]);
                    Some(format!("write the command after --: {command}"))
                }
                "apply" | "create" | "delete" | "diff" | "plan" | "replace"
                    if std::path::Path::new(word).exists() =>
                {
                    Some(format!(
                        "files are named with -f: {command}",
                        command = suggest!("pontoon {} -f {}", verb, word)
                    ))
                }
                _ => None,
            }
        }
        _ => None,
    }
}

fn is_kubectls(verb: &str, word: &str) -> bool {
    let rows = || {
        KUBECTLS
            .lines()
            .map(|row| row.split_once(' ').unwrap_or((row, "")))
    };
    rows().any(|(name, _)| name == verb)
        && rows()
            .filter(|(name, _)| [verb, "*"].contains(name))
            .any(|(_, words)| words.split(' ').any(|known| known == word))
}

fn names_a_kind(word: &str) -> bool {
    kinds::all().iter().any(|kind| {
        let found = kind.descriptor();
        found.plural == word || found.singular == word || found.short_names.contains(&word)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    fn hint(line: &str) -> Option<String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let command = crate::harness::command();
        let error = command.clone().try_get_matches_from(&words).unwrap_err();
        super::hint(&command, &error, &words[1..])
    }

    #[test]
    fn what_was_meant_is_offered() {
        for (line, meant) in [
            ("pontoon pods", "pontoon get pods"),
            ("pontoon svc", "pontoon get svc"),
            (
                "pontoon create role reader",
                "kubectl has role for create, and works on the same cluster",
            ),
            (
                "pontoon get --raw=/livez",
                "kubectl has --raw for get, and works on the same cluster",
            ),
            (
                "pontoon auth can-i get pods",
                "kubectl has auth, and works on the same cluster",
            ),
            (
                "pontoon exec deploy/redis redis-cli ping",
                "write the command after --: pontoon exec deploy/redis -- redis-cli ping",
            ),
            (
                "pontoon apply /dev/null",
                "files are named with -f: pontoon apply -f /dev/null",
            ),
        ] {
            assert_eq!(hint(line).as_deref(), Some(meant), "{line}");
        }
        for line in [
            "pontoon fly",
            "pontoon get pods --fly",
            "pontoon apply /none/web.yaml",
        ] {
            assert_eq!(hint(line), None, "{line}");
        }
    }
}
