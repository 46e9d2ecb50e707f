install -d etc root run usr/local/bin var/log
install -d -m 1777 tmp var/tmp
ln -s ../run var/run
echo root:x:0:0::/root:/bin/sh >etc/passwd
echo root:x:0: >etc/group
