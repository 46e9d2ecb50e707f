#!/bin/sh
# apparmor-package.sh DEPLOY: runs the scripts of the Debian package against a stand-in for AppArmor's
# programs. Run it in a mount namespace of its own: it covers all that those scripts change.
set -eux
exec 3<"$1/apparmor/pontoon"
postinst=$(cat "$1/debian/postinst") postrm=$(cat "$1/debian/postrm")
for directory in /run /etc /usr/share /var/cache; do mount --no-mtab -t tmpfs tmpfs $directory; done
mkdir -p /run/bin /etc/pontoon /etc/apparmor.d /usr/share/pontoon/apparmor
echo pontoon:x:990:990::/:/bin/false >>/etc/passwd
echo pontoon:x:990: >>/etc/group
touch /etc/pontoon/server.yaml
cat <&3 >/usr/share/pontoon/apparmor/pontoon
printf '#!/bin/sh\necho "$1" >>/run/calls\nexit $PARSER\n' >/run/bin/apparmor_parser
printf '#!/bin/sh\nexit $ENABLED\n' >/run/bin/aa-enabled
chmod +x /run/bin/*
export PATH="/run/bin:$PATH" PARSER ENABLED

# run SCRIPT ACTION CALLS: the script succeeds, and these are the first words of its calls of the parser.
run() {
  : >/run/calls
  sh -c "$1" script "$2"
  [ "$(xargs </run/calls)" = "$3" ]
}
profile=/etc/apparmor.d/pontoon

PARSER=1 ENABLED=0
run "$postinst" configure --skip-kernel-load
[ ! -e $profile ]
PARSER=0 ENABLED=1
run "$postinst" configure --skip-kernel-load
cmp $profile /usr/share/pontoon/apparmor/pontoon
PARSER=0 ENABLED=0
run "$postinst" configure '--skip-kernel-load --replace'
run "$postrm" upgrade ''
[ -e $profile ]
PARSER=1
run "$postrm" purge --remove
[ ! -e $profile ]
