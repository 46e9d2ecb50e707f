#!/usr/bin/env bash
# run.sh QEMU MACHINE RELEASE: boots the machine of image.sh three times, with the files of a release and no
# network. inside.sh is the test. MACHINE/run keeps the report and the console.
set -euo pipefail
[ $# -eq 3 ] || { echo "usage: run.sh QEMU MACHINE RELEASE" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
qemu=$(realpath "$1") machine=$(realpath "$2") release=$(realpath "$3")
rm -rf "$machine/run"
mkdir -p "$machine"/run/{files/release,image/bin}
cd "$machine/run"
trap 'rm -rf disk files files.disk image release.key' EXIT

cp "$release"/{install.sh,SHA256SUMS,pontoon_*amd64*} files/release
minisign -G -W -p files/release.pub -s release.key >/dev/null
"$here/../../deploy/release/sign.sh" release.key files/release/*.deb
cp "$here"/{inside.sh,compose.yaml,limited.yaml} files
cp /bin/busybox image/bin
for command in cat httpd sh; do ln -s busybox "image/bin/$command"; done
"$here/../../examples/pack.sh" image hello:1 '{"StopSignal": "SIGKILL", "Env": ["PATH=/bin"]}' >files/hello.tar
key=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
"${key[@]}" -subj /CN=root -keyout files/root.key -out files/root.crt 2>/dev/null
"${key[@]}" -subj /CN=outside -keyout files/outside.key -out files/outside.crt -CA files/root.crt -CAkey files/root.key \
  -addext basicConstraints=CA:FALSE -addext 'subjectAltName=DNS:acme.example.test,DNS:registry.example.test' 2>/dev/null
/sbin/mke2fs -q -t ext4 -d files files.disk 2G >/dev/null
cp --sparse=always ../disk disk

for boot in first second third; do
  timeout --foreground 1800 "$qemu" -nodefaults -no-user-config -display none -nic none -no-reboot \
    -machine q35 -accel tcg -cpu qemu64,+rdrand -smp 2 -m 2048 -kernel ../kernel -initrd ../initramfs \
    -append 'root=/dev/vda rw console=ttyS0 quiet panic=-1 norandmaps nokaslr mitigations=off cryptomgr.notests no_timer_check' \
    -drive file=disk,format=raw,if=virtio,cache=unsafe -drive file=files.disk,format=raw,if=virtio,readonly=on \
    -serial "file:console-$boot" -serial stdio </dev/null | tee -a report
  grep -q "^passed: $boot boot" report || { echo "The $boot boot failed; see $PWD" >&2; exit 1; }
done
echo "Times, under emulation:"
grep '^took' report
