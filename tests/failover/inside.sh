#!/usr/bin/env bash
# Runs at each boot of a machine of machines.py. It installs Pontoon once, and serves a shell on port 23.
set -euo pipefail
[ "$0" = /mnt/inside.sh ] || { echo "This is for the machines of machines.py" >&2; exit 2; }

if [ ! -e /etc/pontoon ]; then
  read -r name address gateway </mnt/identity
  echo "$name" >/etc/hostname
  hostname "$name"
  echo "127.0.0.1 localhost $name" >/etc/hosts
  echo "nameserver $gateway" >/etc/resolv.conf
  ip link delete wan
  sed -i "s|^ExecStart=.*|ExecStart=sh -ec 'modprobe virtio_net; ip address add $address/24 dev eth0; ip link set eth0 up; ip route add default via $gateway'|" \
    /etc/systemd/system/address.service

  # A reboot ends this script, which must not switch the machine off.
  sed -i /Action=/d /etc/systemd/system/drill.service

  program=/mnt/released
  [ -e $program ] || program=/mnt/pontoon
  ln -s $program /usr/local/bin/pontoon
  cp /mnt/deploy/systemd/*.service /etc/systemd/system
  install /mnt/deploy/uninstall.sh /usr/local/bin/pontoon-uninstall
  install -D -m 644 /mnt/deploy/systemd/updater.sh /usr/local/share/pontoon/updater.sh
  install -D -m 640 -t /etc/pontoon /mnt/deploy/debian/{server.yaml,agent.env}
  sh /mnt/deploy/debian/postinst configure
  systemctl restart address
  sync
fi
# nc ignores SIGCHLD, and a program that inherits that cannot wait for its children.
exec busybox nc -ll -p 23 -e /usr/bin/env --default-signal bash
