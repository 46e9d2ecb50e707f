#!/usr/bin/env bash
# image.sh DIRECTORY [12|13]: makes the disk of a fresh Debian with systemd, and its kernels, from this
# machine's package sources. Debian 13 also has Docker and containerd, switched off. Needs root.
set -euo pipefail
mkdir -p "${1:?usage: image.sh DIRECTORY [12|13]}"
cd "$1"
rm -rf --one-file-system root disk disk.new

case ${2:-12} in
  12) suite=bookworm versions=(6.1 6.12) packages=linux-image-cloud-amd64,linux-image-6.12-cloud-amd64 ;;
  13) suite=trixie versions=(6.12) packages=linux-image-cloud-amd64,docker.io,containerd ;;
  *) echo "Debian is 12 or 13, not $2" >&2; exit 2 ;;
esac
# mdadm is not needed, but its rules for udev see the arrays of replicated volumes.
system=systemd-sysv,udev,dbus,zstd,nftables,iproute2,e2fsprogs,ca-certificates,procps,curl,mdadm
# The machine has no network, so it is its own registry and ACME authority.
outside=pebble,docker-registry,skopeo,busybox
shopt -s nullglob
sources=()
for file in /etc/apt/sources.lis[t] /etc/apt/sources.list.d/debian.source[s]; do
  sources+=("$PWD/${file##*/}")
  sed "s/bookworm/$suite/g" "$file" >"${file##*/}"
done
# shellcheck disable=SC2016 # mmdebstrap gives the hook its $1.
unshare --mount mmdebstrap --quiet --variant=minbase --include="$packages,$system,$outside" --dpkgopt=force-unsafe-io \
  --setup-hook='mkdir -p "$1/etc/apt/apt.conf.d" && cp /etc/apt/apt.conf.d/* "$1/etc/apt/apt.conf.d"' \
  "$suite" root "${sources[@]}"
rm -f "${sources[@]}" root/etc/apt/{sources.list,sources.list.d/*,apt.conf.d/*} root/etc/systemd/system/*.wants/{docker*,containerd.service,*.timer}

echo fresh >root/etc/hostname
echo '127.0.0.1 localhost fresh' >root/etc/hosts
echo 'nameserver 192.0.2.1' >root/etc/resolv.conf
systemd_units=root/etc/systemd/system
tr -d - </proc/sys/kernel/random/uuid >root/etc/machine-id
printf '/dev/vda / ext4 defaults 0 0\n/dev/vdb /mnt ext4 ro 0 0\n' >root/etc/fstab
# A real machine has its address before Pontoon starts.
cat >$systemd_units/address.service <<'END'
[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'ip link add wan type dummy; ip address add 192.0.2.10/24 dev wan; ip link set wan up; ip route add default via 192.0.2.1'
END
cat >$systemd_units/drill.service <<'END'
[Unit]
After=address.service
SuccessAction=poweroff
FailureAction=poweroff
[Service]
User=root
ExecStart=sh -c '/mnt/inside.sh 2>&1 | cat >/dev/ttyS1'
END
ln -s ../{address,drill}.service $systemd_units/multi-user.target.wants

for version in "${versions[@]}"; do
  cp root/boot/vmlinuz-$version.* kernel-$version
  cp root/boot/initrd.img-$version.* initramfs-$version
done
ln -sf "kernel-${versions[0]}" kernel
ln -sf "initramfs-${versions[0]}" initramfs
/sbin/mke2fs -q -t ext4 -d root disk.new 40G
rm -rf --one-file-system root
mv disk.new disk
