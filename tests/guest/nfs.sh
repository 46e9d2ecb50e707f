#!/usr/bin/env bash
# Runs tests/testdata/storage/nfs.sh in a user-mode Linux, which has the client and the server of
# NFS whatever this machine's kernel has. It unpacks the packages into a directory and installs none.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
pontoon=$(realpath "${PONTOON:?the program to test}")
mkdir -p "${1:?usage: nfs.sh DIRECTORY}"
cd "$1"

if [ ! -e ready ]; then
  packages=(user-mode-linux nfs-common nfs-kernel-server kmod)
  needed=$(apt-get install --simulate --no-install-recommends "${packages[@]}" | awk '/^Inst/ { print $2 }')
  rm -rf root ./*.deb
  apt-get -qq -o APT::Sandbox::User="$(id -un)" download "${packages[@]}" $needed
  # The machine has /bin, /sbin and /lib as links into /usr.
  mkdir -p root/usr/{bin,sbin,lib}
  ln -s usr/bin usr/sbin usr/lib root/
  for package in ./*.deb; do dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C root; done
  rm ./*.deb
  mv root/usr/lib/uml/modules root/usr/lib/modules
  touch ready
fi

cat >init <<END
#!/bin/bash
export PATH=/usr/sbin:/usr/bin HOME=/root PONTOON=$(printf %q "$pontoon")
if [ \$# = 0 ]; then
  mount -t tmpfs tmpfs /mnt && mkdir /mnt/{upper,work,new,machine} && mount --bind / /mnt/machine
  cd $(printf %q "$PWD/root")
  insmod() { busybox insmod "\$1"; }; insmod usr/lib/modules/*/kernel/fs/overlayfs/overlay.ko
  cp -a usr etc var /mnt/upper && cp ../init /mnt/upper
  mount -t overlay -o lowerdir=/mnt/machine,upperdir=/mnt/upper,workdir=/mnt/work overlay /mnt/new
  cd /mnt/new && pivot_root . mnt && exec /init --in-root
fi
mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t devtmpfs devtmpfs /dev
mount -t cgroup2 cgroup2 /sys/fs/cgroup; mount -t tmpfs tmpfs /run
ln -s /proc/self/fd /dev/fd; ln -s fd/0 /dev/stdin; mount --make-rshared /
hostname guest; mkdir /run/tmp; ldconfig; depmod; rm /usr/sbin/nft
TMPDIR=/run/tmp $(printf %q "$here/../testdata/storage/nfs.sh") </dev/null 2>&1 | cat
echo "exit code: \${PIPESTATUS[0]}"
sleep 1; busybox poweroff -f
END
chmod +x init

cc -O2 -shared -fPIC -Wl,-z,now -o xstate.so "$here/xstate.c"
timeout 1200 env LD_PRELOAD=./xstate.so root/usr/bin/linux.uml mem=1500M root=/dev/root rootfstype=hostfs ro quiet uml_dir="$PWD" \
  con=null con0=null,fd:1 init="$PWD/init" </dev/null | tee log || true
grep -q '^exit code: 0' log
