//! What arguments name: `deploy/web`, `po a b`, `pods,services`, or a container of a pod.

use crate::{console::Console, error::CliError};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Resource, Session, pods};
use serde_json::Value;

/// What the arguments ask for.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Asked {
    /// Objects by name.
    Objects(Vec<(String, String)>),
    /// Whole collections, by the words for them.
    Collections(Vec<String>),
}

/// What arguments name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wanted {
    /// Objects by name.
    Objects(Vec<(Resource, String)>),
    /// Collections.
    Collections(Vec<Resource>),
}

/// What arguments name, of kinds that are known.
pub async fn asked(session: &Session, arguments: &[String]) -> Result<Wanted, CliError> {
    Ok(match split(arguments)? {
        Asked::Collections(words) => {
            let mut kinds: Vec<Resource> = Vec::new();
            for word in &words {
                for found in session.resources(word).await? {
                    if !kinds.contains(&found) {
                        kinds.push(found);
                    }
                }
            }
            Wanted::Collections(kinds)
        }
        Asked::Objects(pairs) => {
            let mut objects = Vec::new();
            for (word, name) in pairs {
                objects.push((session.resource(&word).await?, name));
            }
            Wanted::Objects(objects)
        }
    })
}

/// Splits arguments into types and names: `TYPE[,TYPE...]`, `TYPE NAME...` or `TYPE/NAME...`.
fn split(arguments: &[String]) -> Result<Asked, CliError> {
    let Some(first) = arguments.first() else {
        return Err(CliError::hinted(
            "you must specify the type of resource",
            "such as `pods`, `deploy/web` or `pods web-1 web-2`; `pontoon api-resources` lists every type",
        ));
    };
    if arguments.iter().any(|argument| argument.contains('/')) {
        return arguments
            .iter()
            .map(|argument| pair(argument))
            .collect::<Result<_, _>>()
            .map(Asked::Objects);
    }
    let types: Vec<String> = first
        .split(',')
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect();
    if types.is_empty() {
        return Err(CliError::usage(
            "arguments must consist of a resource and a name",
        ));
    }
    let names = &arguments[1..];
    if names.is_empty() {
        return Ok(Asked::Collections(types));
    }
    if names.iter().any(String::is_empty) {
        return Err(CliError::usage("resource name may not be empty"));
    }
    let pairs = types
        .iter()
        .flat_map(|word| names.iter().map(|name| (word.clone(), name.clone())));
    Ok(Asked::Objects(pairs.collect()))
}

fn pair(argument: &str) -> Result<(String, String), CliError> {
    match argument.split_once('/') {
        Some((word, name)) if !word.is_empty() && !name.is_empty() && !name.contains('/') => {
            Ok((word.to_owned(), name.to_owned()))
        }
        Some(_) => Err(CliError::usage(
            "arguments in resource/name form must have a single resource and name",
        )),
        None => Err(CliError::usage(
            "there is no need to specify a resource type as a separate argument when passing arguments in \
             resource/name form (e.g. 'pontoon get resource/<resource_name>' instead of 'pontoon get resource \
             resource/<resource_name>')",
        )),
    }
}

/// Splits `TYPE/NAME`; a bare name is a pod's.
pub async fn object(session: &Session, text: &str) -> Result<(Resource, String), CliError> {
    match text.split_once('/') {
        None => Ok((session.builtin("pods"), text.to_owned())),
        Some((word, name)) if !name.is_empty() => {
            Ok((session.resource(word).await?, name.to_owned()))
        }
        Some(_) => Err(CliError::usage(
            "arguments in resource/name form must have a single resource and name",
        )),
    }
}

/// The container that was asked for, or the default. A choice among several is noted on `console`.
pub fn container<'a>(
    pod: &'a Value,
    asked: Option<&'a str>,
    console: Option<&mut Console>,
) -> Result<&'a str, CliError> {
    let names = pods::container_names(pod);
    let (name, all) = (fields::name(pod), names.join(", "));
    match asked {
        Some(asked) if names.contains(&asked) => Ok(asked),
        Some(asked) => Err(CliError::hinted(
            format!("container {asked} is not valid for pod {name}"),
            format!("its containers are {all}"),
        )),
        None => {
            let chosen = pods::default_container(pod);
            if let Some(console) = console.filter(|_| names.len() > 1) {
                console.note(&format!("Defaulted container {chosen:?} out of: {all}"));
            }
            Ok(chosen)
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_operations::internal::Catalog;

    fn arguments(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn types_and_names_are_told_apart() {
        let told = |text: &str| split(&arguments(text)).unwrap();
        let pairs = |pairs: &[(&str, &str)]| {
            Asked::Objects(
                pairs
                    .iter()
                    .map(|(a, b)| ((*a).to_owned(), (*b).to_owned()))
                    .collect(),
            )
        };
        assert_eq!(told("pods"), Asked::Collections(vec!["pods".into()]));
        assert_eq!(
            told("po,svc"),
            Asked::Collections(vec!["po".into(), "svc".into()])
        );
        assert_eq!(told("po a b"), pairs(&[("po", "a"), ("po", "b")]));
        assert_eq!(told("po,svc a"), pairs(&[("po", "a"), ("svc", "a")]));
        assert_eq!(
            told("po/a deploy/b"),
            pairs(&[("po", "a"), ("deploy", "b")])
        );
        for wrong in ["", "po/a b", "po po/a", "po/a/b", "/a", "po/", ","] {
            assert!(split(&arguments(wrong)).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn an_unknown_type_is_answered_with_what_may_have_been_meant() {
        let told = |word| {
            CliError::from(Catalog::builtin().unknown(word))
                .report()
                .unwrap()
        };
        assert_eq!(
            told("depoyment"),
            "error: the server doesn't have a resource type \"depoyment\"\nhint: did you mean \"deployment\"?"
        );
        assert!(told("unrelated").contains("api-resources"));
    }

    proptest::proptest! {
        #[test]
        fn any_words_are_taken_or_refused(words in proptest::collection::vec(".{0,12}", 0..4)) {
            let catalog = Catalog::builtin();
            let _ = split(&words);
            for word in &words {
                let _ = catalog.find(word);
                let _ = catalog.unknown(word);
            }
        }
    }
}
