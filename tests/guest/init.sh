#!/bin/busybox sh
# The first process of the guest. It makes a root of the machine's files, runs the script `tests` of
# the scratch disk, and writes a report to the second serial port. If a step fails, the kernel
# panics and QEMU ends.
set -e

if [ "${1:-}" != --in-root ]; then
  /bin/busybox --install -s /bin
  mkdir -p /proc /machine /changes /new
  mount -t proc proc /proc
  for module in $(cat /modules/order); do insmod "/modules/$module.ko"; done
  # Nobody changes the files during a run, so the guest may cache them.
  mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 machine /machine
  mount -t tmpfs -o mode=755 tmpfs /changes
  mkdir /changes/upper /changes/work
  cp -a /added/. /init /changes/upper
  mount -t overlay -o lowerdir=/machine,upperdir=/changes/upper,workdir=/changes/work overlay /new
  mount -t devtmpfs devtmpfs /new/dev
  mkdir -p /new/dev/pts /new/dev/shm /new/scratch
  mount -t devpts -o ptmxmode=666 devpts /new/dev/pts
  mount -t tmpfs tmpfs /new/dev/shm
  ln -s /proc/self/fd /new/dev/fd
  ln -s fd/0 /new/dev/stdin
  ln -s fd/1 /new/dev/stdout
  ln -s fd/2 /new/dev/stderr
  mount -t tmpfs -o mode=755 tmpfs /new/run
  mount -t ext4 -o nobarrier /new/dev/vda /new/scratch
  chmod 1777 /new/scratch
  mount -t sysfs sysfs /new/sys
  mount -t securityfs securityfs /new/sys/kernel/security
  # With the options of systemd.
  mount -t cgroup2 -o nsdelegate,memory_recursiveprot cgroup2 /new/sys/fs/cgroup
  mount --move /proc /new/proc
  ip link set lo up
  hostname guest
  # Not chroot: pivot_root and user namespaces need the root of the mount namespace.
  exec switch_root /new /init --in-root
fi

export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin TMPDIR=/scratch HOME=/root
mount --make-rshared /
stty -F /dev/ttyS1 -onlcr
cd /scratch
{
  echo "kernel: $(uname -r)"
  echo "control groups: $(awk '$3 ~ /^cgroup/ { printf "%s at %s;", $3, $2 }' /proc/mounts)"
  echo "AppArmor: $(cat /sys/module/apparmor/parameters/enabled)"
  echo "booted after $(cut -d ' ' -f 1 /proc/uptime) s"
  code=0
  sh ./tests </dev/null || code=$?
  echo "exit code: $code"
  echo "groups left: [$(find /sys/fs/cgroup -mindepth 1 -type d)]"
  echo "ended after $(cut -d ' ' -f 1 /proc/uptime) s"
} >/dev/ttyS1
# Setting a mode waits until the port has sent everything.
/bin/stty -F /dev/ttyS1 onlcr
poweroff -f -n
