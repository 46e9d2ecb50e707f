echo postgres:x:999:999::/var/lib/postgresql:/bin/sh >>etc/passwd
echo postgres:x:999: >>etc/group
install -d -o 999 -g 999 -m 1777 var/lib/postgresql{,/data} run/postgresql
# Debian's /usr/bin/psql is a Perl script.
ln -s /usr/lib/postgresql/15/bin/psql usr/local/bin/psql
