//! The commit that a source tree is at.

use std::path::{Path, PathBuf};
use std::{fs, process::Command};

/// `git archive` writes the commit into this file.
pub const ARCHIVED: &str = "crates/pontoon/build/commit.txt";

/// The file comes first, because packagers import archives into repositories of their own.
pub fn of(root: &Path) -> Option<String> {
    let archived = fs::read_to_string(root.join(ARCHIVED)).unwrap_or_default();
    short(&archived).or_else(|| short(&git(root, &["rev-parse", "HEAD"])?))
}

/// The first eight digits. Git's own abbreviation differs between clones.
pub fn short(id: &str) -> Option<String> {
    let id = id.trim();
    let is_id = id.len() >= 7 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_id.then(|| id.chars().take(8).collect())
}

/// The paths that change with the commit. Each exists, because cargo takes a missing one as changed.
pub fn inputs(root: &Path) -> Vec<PathBuf> {
    let path = |name: &str| Some(root.join(git(root, &["rev-parse", "--git-path", name])?));
    // A packed branch has no file until its next commit.
    let branch = git(root, &["symbolic-ref", "HEAD"]).and_then(|name| path(&name));
    let branch = branch.and_then(|file| Some(file.ancestors().find(|it| it.exists())?.to_owned()));
    let all = [
        Some(root.join(ARCHIVED)),
        path("HEAD"),
        path("reftable"),
        branch,
    ];
    all.into_iter().flatten().filter(|it| it.exists()).collect()
}

/// `--git-dir` keeps git from answering for a repository that only contains the tree.
fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    git.current_dir(root).arg("--git-dir=.git").args(arguments);
    let output = git.output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const COMMIT: &str =
        "git -c user.name=a -c user.email=a@example.com commit -qm a --allow-empty";

    fn shell(root: &Path, script: &str) -> String {
        let mut shell = Command::new("sh");
        shell
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap());
        let output = shell
            .current_dir(root)
            .args(["-ec", script])
            .output()
            .unwrap();
        assert!(output.status.success(), "this test needs git: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn repository() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        fs::create_dir_all(root.join(ARCHIVED).parent().unwrap()).unwrap();
        fs::write(root.join(ARCHIVED), "$Format:%H$\n").unwrap();
        fs::write(
            root.join(".gitattributes"),
            include_str!("../../../.gitattributes"),
        )
        .unwrap();
        shell(root, &format!("git init -q; git add .; {COMMIT}"));
        directory
    }

    #[test]
    fn a_tree_names_its_own_commit_or_none() {
        let directory = repository();
        let root = directory.path();
        let first = shell(root, "git rev-parse HEAD")[..8].to_owned();
        shell(
            root,
            "git archive --prefix=archive/ HEAD | tar x; git worktree add -q linked",
        );
        shell(root, &format!("mkdir copy; cp -r crates copy; {COMMIT}"));
        assert_eq!(of(root).unwrap(), shell(root, "git rev-parse HEAD")[..8]);
        assert_eq!(of(&root.join("archive")).unwrap(), first);
        assert_eq!(of(&root.join("linked")).unwrap(), first);
        assert_eq!(of(&root.join("copy")), None);
    }

    #[test]
    fn a_commit_changes_an_input_and_an_edit_does_not() {
        for setup in ["true", "git pack-refs --all", "git checkout -q --detach"] {
            let directory = repository();
            let root = directory.path();
            shell(root, setup);
            let paths: String = inputs(root).iter().map(|it| format!(" {it:?}")).collect();
            let contents = || shell(root, &format!("grep -r ''{paths}"));
            let before = contents();
            shell(root, "touch new; git add new");
            assert_eq!(contents(), before, "{setup}");
            shell(root, COMMIT);
            assert_ne!(contents(), before, "{setup}");
        }
    }
}
