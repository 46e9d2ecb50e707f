//! What /etc/passwd and /etc/group say of a user, as containerd reads them: passwd(5), group(5).
//!
//! The files are those that the program sees. Users that only a network service knows are not
//! looked up.

use std::fs;
use std::path::Path;

/// The home of a user who has none: what runc sets.
const NO_HOME: &str = "/";

/// Users, below the root.
pub(super) const USERS: &str = "etc/passwd";

/// Groups, below the root.
pub(super) const GROUPS: &str = "etc/group";

/// The number of a user or a group, which a name in its file or a number gives.
pub(super) fn number_of(name: &str, root: &Path, file: &str) -> Option<u32> {
    let text = fs::read(root.join(file)).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let found = records(&text).find(|fields| fields[0] == name);
    found
        .and_then(|fields| number(&fields, 2))
        .or_else(|| name.parse().ok())
}

/// One user of the container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Account {
    /// The primary group: 0 for a user who is not in /etc/passwd.
    pub gid: u32,
    /// Groups that list the user as a member.
    pub groups: Vec<u32>,
    pub home: String,
}

impl Account {
    /// Looks a user up below a root directory.
    pub(super) fn of(uid: u32, root: &Path) -> Self {
        let read = |name: &str| fs::read(root.join(name)).unwrap_or_default();
        let (users, groups) = (read(USERS), read(GROUPS));
        Self::parse(
            uid,
            &String::from_utf8_lossy(&users),
            &String::from_utf8_lossy(&groups),
        )
    }

    fn parse(uid: u32, users: &str, groups: &str) -> Self {
        let user = records(users).find(|fields| number(fields, 2) == Some(uid));
        let Some(user) = user else {
            return Self {
                gid: 0,
                groups: Vec::new(),
                home: NO_HOME.to_owned(),
            };
        };
        let name = user[0];
        let is_member = |fields: &Vec<&str>| {
            let members = fields.get(3).copied().unwrap_or_default();
            fields[0] != name && members.split(',').any(|member| member.trim() == name)
        };
        let home = user.get(5).copied().unwrap_or_default();
        Self {
            gid: number(&user, 3).unwrap_or(0),
            groups: records(groups)
                .filter(is_member)
                .filter_map(|fields| number(&fields, 2))
                .collect(),
            home: if home.is_empty() { NO_HOME } else { home }.to_owned(),
        }
    }
}

fn records(text: &str) -> impl Iterator<Item = Vec<&str>> {
    let lines = text.lines().map(str::trim);
    lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(|line| line.split(':').collect())
}

fn number(fields: &[&str], index: usize) -> Option<u32> {
    fields.get(index)?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const USERS_TEXT: &str = "root:x:0:0:root:/root:/bin/bash\n\n+nis\nweb:x:33:34:web,,,:/var/www:/bin/sh\nbare:x:40:41\n";
    const GROUPS_TEXT: &str =
        "root:x:0:\nweb:x:34:web\nlogs:x:4:adm, web\nssl:x:107:web,db\nodd:x:many:web\n";

    #[test]
    fn a_user_has_the_groups_and_the_home_that_the_files_say() {
        let web = Account::parse(33, USERS_TEXT, GROUPS_TEXT);
        assert_eq!((web.gid, web.home.as_str()), (34, "/var/www"));
        assert_eq!(web.groups, [4, 107]);
    }

    #[test]
    fn a_name_comes_before_a_number() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("etc")).unwrap();
        fs::write(
            root.path().join(USERS),
            format!("{USERS_TEXT}12:x:50:50::/:\n"),
        )
        .unwrap();
        let of = |name| number_of(name, root.path(), USERS);
        assert_eq!(
            [of("web"), of("12"), of("13")],
            [Some(33), Some(50), Some(13)]
        );
        assert_eq!(of("nobody-knows"), None);
        assert_eq!(number_of("web", root.path(), GROUPS), None);
    }

    #[test]
    fn a_user_whom_nobody_knows_has_group_0_and_no_home() {
        let unknown = Account::parse(1234, USERS_TEXT, GROUPS_TEXT);
        assert_eq!((unknown.gid, unknown.home.as_str()), (0, "/"));
        assert_eq!(unknown.groups, Vec::<u32>::new());
        assert_eq!(Account::parse(40, USERS_TEXT, GROUPS_TEXT).home, "/");
        let nowhere = tempfile::tempdir().unwrap();
        assert_eq!(Account::of(1234, nowhere.path()), unknown);
    }
}
