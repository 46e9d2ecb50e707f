//! Who a program runs as: the pod's wish, the image's, and what /etc/passwd and /etc/group say of
//! it (passwd(5), group(5)).

use crate::RunAs;

/// The home of a user who has none, as runc sets it.
const NO_HOME: &str = "/";

/// A user of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The user.
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// Supplementary groups in order, without the primary one.
    pub groups: Vec<u32>,
    /// The home directory.
    pub home: String,
}

/// The two files of a container.
#[derive(Clone, Copy, Debug, Default)]
pub struct Accounts<'a> {
    /// The text of /etc/passwd.
    pub users: &'a str,
    /// The text of /etc/group.
    pub groups: &'a str,
}

impl Accounts<'_> {
    /// The pod's user, or else the image's (`USER`, `USER:GROUP`, by name or number).
    ///
    /// # Errors
    /// A sentence, when a name is in neither file.
    pub fn resolve(&self, run_as: Option<&RunAs>, image_user: &str) -> Result<Account, String> {
        if let Some(run_as) = run_as {
            let mut account = match run_as.uid {
                RunAs::IMAGE_USER => self.resolve(None, image_user)?,
                uid => self.of(uid, None),
            };
            account.gid = run_as.gid.unwrap_or(account.gid);
            if run_as.strict {
                account.groups.clear();
            }
            account.groups.extend(&run_as.groups);
            account.tidy();
            return Ok(account);
        }
        let (user, group) = match image_user.split_once(':') {
            Some((user, group)) => (user, Some(group)),
            None => (image_user, None),
        };
        let uid = match user {
            "" => 0,
            user => number_of(self.users, user)
                .ok_or_else(|| format!("the image's user {user:?} is not in its /etc/passwd"))?,
        };
        let gid =
            match group.filter(|group| !group.is_empty()) {
                Some(group) => Some(number_of(self.groups, group).ok_or_else(|| {
                    format!("the image's group {group:?} is not in its /etc/group")
                })?),
                None => None,
            };
        let mut account = self.of(uid, gid);
        account.tidy();
        Ok(account)
    }

    /// What the files say of a number.
    fn of(&self, uid: u32, gid: Option<u32>) -> Account {
        let user = records(self.users).find(|fields| number(fields, 2) == Some(uid));
        let name = user.as_ref().map(|fields| fields[0]);
        let lists = |fields: &Vec<&str>| {
            let members = fields.get(3).copied().unwrap_or_default();
            members.split(',').any(|member| Some(member.trim()) == name)
        };
        let home = user.as_ref().and_then(|fields| fields.get(5).copied());
        let primary = user.as_ref().and_then(|fields| number(fields, 3));
        Account {
            uid,
            gid: gid.or(primary).unwrap_or(0),
            groups: records(self.groups)
                .filter(lists)
                .filter_map(|fields| number(&fields, 2))
                .collect(),
            home: home
                .filter(|home| !home.is_empty())
                .unwrap_or(NO_HOME)
                .to_owned(),
        }
    }
}

impl Account {
    fn tidy(&mut self) {
        let primary = self.gid;
        self.groups.retain(|group| *group != primary);
        self.groups.sort_unstable();
        self.groups.dedup();
    }
}

/// The number itself, or a name's number. Digits are never a name: `runAsNonRoot` trusts an image
/// that names its user by a number (CVE-2016-3697).
fn number_of(file: &str, name: &str) -> Option<u32> {
    if name.parse::<i128>().is_ok() {
        return id(name);
    }
    let named = records(file).find(|fields| fields[0] == name);
    named.and_then(|fields| number(&fields, 2))
}

/// The highest number is no id. To the kernel it is -1, which keeps the caller's id: root's.
fn id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| *id != u32::MAX)
}

fn records(text: &str) -> impl Iterator<Item = Vec<&str>> {
    let lines = text.lines().map(str::trim);
    lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(|line| line.split(':').collect())
}

fn number(fields: &[&str], index: usize) -> Option<u32> {
    id(fields.get(index)?.trim())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const FILES: Accounts<'static> = Accounts {
        users: "root:x:0:0:root:/root:/bin/sh\n\n+nis\nweb:x:33:34:web:/var/www:/bin/sh\nbare:x:40:41\n",
        groups: "root:x:0:\nweb:x:34:web\nlogs:x:4:adm, web\nssl:x:107:web,db\nodd:x:many:web\n",
    };

    fn image(user: &str) -> Result<Account, String> {
        FILES.resolve(None, user)
    }

    #[test]
    fn the_images_user_is_found_by_name_and_by_number() {
        let web = Account {
            uid: 33,
            gid: 34,
            groups: vec![4, 107],
            home: "/var/www".to_owned(),
        };
        assert_eq!(image("web").unwrap(), web);
        assert_eq!(image("33").unwrap(), web);
        assert_eq!(image("web:ssl").unwrap().gid, 107);
        assert_eq!(image("web:77").unwrap().gid, 77);
        assert_eq!(image("").unwrap().home, "/root");
        assert_eq!(image("1234").unwrap().gid, 0);
        assert_eq!(image("bare").unwrap().home, "/");
    }

    #[test]
    fn a_name_that_nobody_has_is_refused_with_its_file() {
        assert!(image("nobody").unwrap_err().contains("\"nobody\""));
        assert!(image("web:staff").unwrap_err().contains("/etc/group"));
    }

    #[test]
    fn digits_are_never_a_name_and_minus_one_is_no_id() {
        let files = Accounts {
            users: "7:x:0:0\n+7:x:0:0\n4294967296:x:0:0\nodd:x:4294967295:0\n",
            groups: "8:x:0:\n",
        };
        for user in ["7:8", "+7:8"] {
            let account = files.resolve(None, user).unwrap();
            assert_eq!((account.uid, account.gid), (7, 8));
        }
        for user in ["4294967295", "4294967296", "-1", "odd", "7:4294967295"] {
            assert!(files.resolve(None, user).is_err(), "{user}");
        }
    }

    #[test]
    fn the_pods_user_comes_before_the_images() {
        let mut run_as = RunAs {
            uid: 33,
            gid: Some(9),
            groups: vec![7, 4, 9],
            strict: false,
        };
        let account = FILES.resolve(Some(&run_as), "root").unwrap();
        assert_eq!((account.uid, account.gid), (33, 9));
        assert_eq!(account.groups, [4, 7, 34, 107]);
        run_as.strict = true;
        let account = FILES.resolve(Some(&run_as), "root").unwrap();
        assert_eq!(account.groups, [4, 7]);
    }
}
