#!/usr/bin/env bash
# Makes the parts of the guest in a directory: Debian's kernel, an initramfs, and QEMU. It unpacks
# the packages and installs none. A kernel or AppArmor would change how this machine boots, and
# QEMU conflicts with the qemu-utils of Debian's backports.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
[ "$(uname -m)" = x86_64 ] || { echo "The guest of the tests needs an x86-64 machine" >&2; exit 1; }
mkdir -p "${1:?usage: build.sh DIRECTORY}"
cd "$1"
rm -rf work emulator kernel initramfs qemu
mkdir -p work/{kernel,apparmor,emulator,initramfs} emulator
trap 'rm -rf work' EXIT

# The modules that the guest needs before it sees this machine's files, and those that tests use.
modules=(virtio_pci virtio_blk 9pnet_virtio 9p crc32c_generic ext4 overlay loop veth tun)
# Those of nodes. Loading takes seconds, so only a guest that asks for them gets them.
node_modules=(wireguard vxlan bridge nf_tables nf_conntrack_netlink nft_chain_nat nft_ct nft_fib_inet nft_masq nft_nat
  nft_limit nft_numgen nft_reject_ipv4 sch_tbf)

download() (
  # Linux 6.12 has id-mapped tmpfs. Debian 12 offers it beside its own 6.1.
  kernel=$({ apt-cache depends linux-image-6.12-amd64 || apt-cache depends linux-image-amd64; } 2>/dev/null |
    awk '/Depends: linux-image/ { print $2 }')
  # Only what this machine lacks.
  emulator=$(apt-get install --simulate --no-install-recommends qemu-system-x86 | awk '/^Inst/ { print $2 }')
  get() { (cd "work/$1" && shift && rm -f ./*.deb && apt-get -qq -o APT::Sandbox::User="$(id -un)" download "$@"); }
  [ -n "$kernel" ] && get kernel "$kernel" && get apparmor apparmor &&
    { [ -z "$emulator" ] || get emulator $emulator; }
)
echo "Unpacking a kernel and QEMU for the tests into $PWD"
as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(sudo)
download 2>/dev/null || { "${as_root[@]}" apt-get -o DPkg::Lock::Timeout=300 update -qq && download; }

find work/emulator -name '*.deb' -exec dpkg-deb --extract {} emulator \;
cat >qemu <<'END'
#!/bin/sh
root=$(dirname "$0")/emulator
export PATH="$root/usr/bin:$PATH" QEMU_MODULE_DIR="$root/usr/lib/x86_64-linux-gnu/qemu"
export LD_LIBRARY_PATH="$root/usr/lib/x86_64-linux-gnu:$root/lib/x86_64-linux-gnu"
exec qemu-system-x86_64 -L "$root/usr/share/qemu" -L "$root/usr/share/seabios" "$@"
END
chmod +x qemu

dpkg-deb --extract work/kernel/*.deb work/kernel
mv work/kernel/boot/vmlinuz-* kernel
shipped=$(find work/kernel -type d -path '*/lib/modules/*' -prune)
root=work/initramfs
mkdir -p $root/{bin,modules,added/{etc,usr/sbin,usr/share}}

# Adds a module after those that it depends on. A module that is built in has no file.
add_module() {
  local name=${1//-/_} file needed
  [ ! -e "$root/modules/$name.ko" ] || return 0
  file=$(find "$shipped" -name "${name//_/[-_]}.ko*")
  case $file in
    '') grep -q "/${name//_/[-_]}.ko" "$shipped/modules.builtin" || { echo "The kernel has no module $name" >&2; exit 1; }
      return ;;
    *.xz) busybox xzcat "$file" ;;
    *) cat "$file" ;;
  esac >"$root/modules/$name.ko"
  for needed in $(tr '\0' '\n' <"$root/modules/$name.ko" | sed -n 's/^depends=//p' | tr , ' '); do
    add_module "$needed"
  done
  echo "$name" >>$root/modules/order
}
for module in "${modules[@]}"; do add_module "$module"; done
mv $root/modules/order work/first
for module in "${node_modules[@]}"; do add_module "$module"; done
mkdir $root/added/node-modules
for name in $(cat $root/modules/order); do mv "$root/modules/$name.ko" $root/added/node-modules; done
mv $root/modules/order $root/added/node-modules
mv work/first $root/modules/order

dpkg-deb --extract work/apparmor/*.deb work/apparmor
cp "$(find work/apparmor -type f -name apparmor_parser)" $root/added/usr/sbin
cp -r work/apparmor/etc/apparmor{,.d} $root/added/etc
cp -r work/apparmor/usr/share/apparmor-features $root/added/usr/share
cp /bin/busybox $root/bin
install -m 755 "$here/init.sh" $root/init
chmod -R u=rwX,go=rX $root
(cd $root && find . | busybox cpio -o -H newc -R 0:0 2>/dev/null) >work/archive
mv work/archive initramfs
