echo mysql:x:999:999::/var/lib/mysql:/bin/sh >>etc/passwd
echo mysql:x:999: >>etc/group
install -d -o 999 -g 999 var/lib/mysql run/mysqld
install -d etc/mysql
printf '[mariadbd]\nskip-name-resolve\n' >etc/mysql/my.cnf
