#!/usr/bin/env bash
# packages.sh [GROUP...]: installs the Debian packages that these groups lack. The default is `test`.
# It leaves no service enabled or started. Where it cannot install, it names what is missing and succeeds.
# With --ask first, it only lets sudo ask for its password, so that a later run can go to the background.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
missing=()

has() { command -v "$1" >/dev/null; }

# need PACKAGE[:SIGN]...: without dpkg, SIGN is the program or the pattern of files that stands for it.
need() {
  local item package sign
  for item; do
    package=${item%%:*} sign=${item#*:}
    if has dpkg-query; then
      [ "$(dpkg-query -W -f='${db:Status-Status}\n' "$package" 2>/dev/null | grep -cx installed)" = 0 ] || continue
    elif has "$sign" || { [[ $sign = /* ]] && compgen -G "$sign" >/dev/null; }; then
      continue
    fi
    [[ " ${missing[*]:-} " = *" $package "* ]] || missing+=("$package")
  done
}

groups() {
  local group
  for group; do
    case ${group#--} in
      compiler) need gcc:cc libc6-dev:cc ;;
      build)
        groups compiler
        need g++:c++ libseccomp-dev:/usr/include/seccomp.h
        # For the bindings of RocksDB. A build that names its own headers needs only the library.
        if [ -n "${BINDGEN_EXTRA_CLANG_ARGS:-}" ]; then need libclang1-14:clang; else need libclang-dev:clang; fi ;;
      python) need python3-venv:python3 ;;
      grpc) # the clients of docs/guides/grpc.md
        # Without it, apt chooses version 1.3, with which generated messages panic.
        need golang-github-golang-protobuf-1-5-dev:/usr/share/gocode/src/github.com/golang/protobuf
        need jq golang-go:go protobuf-compiler:protoc protoc-gen-go protoc-gen-go-grpc
        need golang-google-{grpc,protobuf}-dev:/usr/share/gocode/src/google.golang.org ;;
      node) need iproute2:ip nftables:nft ca-certificates:/etc/ssl/certs e2fsprogs:mke2fs mount ;;
      demo)
        groups node
        need slirp4netns uidmap:newuidmap # a cluster without root
        need redis-server python3 curl busybox-static:busybox ;;
      guest) need busybox-static:busybox e2fsprogs:mke2fs ;;
      chaos)
        groups node
        need faketime xfsprogs:xfs_io ;; # wrong clocks, and a disk that is cut
      cluster) # what tests and benchmarks of clusters call
        groups demo chaos
        need iptables ipset openssl nghttp2-client:h2load btrfs-progs:btrfs wireguard-tools:wg restic procps:ps ;;
      databases) need 'postgresql:/usr/lib/postgresql/*/bin/initdb' python3 ;; # Python has SQLite
      registry) need docker-registry apache2-utils:htpasswd skopeo umoci ;;
      engines) # Debian's packages would replace those that came from Docker's repository.
        { has containerd && has runc; } || need containerd runc
        has dockerd || need docker.io:dockerd ;;
      compose)
        groups node engines
        need iptables curl busybox-static:busybox ;;
      compose-apps)
        groups compose
        need openssl ;;
      operators)
        groups node
        need curl ;;
      manual)
        groups node registry
        need python3 curl openssl busybox-static:busybox ufw iptables tinyproxy-bin:tinyproxy
        has docker || need docker.io:docker ;;
      test) # the suite `core`
        groups build cluster registry python engines databases
        need minisign
        need pebble bind9:named ;; # an ACME server and a DNS server
      alerts)
        need prometheus-alertmanager
        # Exim would replace the machine's own mail server.
        has sendmail || need exim4-daemon-light:exim4 ;;
      browser) need chromium chromium-driver:chromedriver ;;
      prometheus) need prometheus ;;
      etcd) need etcd-server:etcd ;;
      unit) groups test alerts ;;
      stories) groups unit grpc browser prometheus ;;
      bench)
        groups build cluster registry engines databases order etcd
        need valgrind binutils:c++filt # the group `layers`
        need nginx-light:nginx haproxy ;; # measured beside Pontoon
      order) need valgrind binutils:readelf curl ;; # deploy/release/order.sh
      release) need binutils:readelf python3 minisign ;;
      package)
        groups release order
        need dpkg-dev:dpkg-shlibdeps nftables:nft busybox-static:busybox ca-certificates:/etc/ssl/certs ;;
      arm64)
        need g++-aarch64-linux-gnu:aarch64-linux-gnu-g++
        has qemu-aarch64 || need qemu-user:qemu-aarch64 ;;
      fresh-machine)
        groups guest
        need mmdebstrap openssl minisign ;;
      xterm) need node-xterm:/usr/share/nodejs/xterm esbuild ;;
      *) echo "packages.sh: there is no group $group" >&2; exit 2 ;;
    esac
  done
}

installed() { dpkg-query -W -f='${db:Status-Status} ${binary:Package}\n' | sed -n 's/^installed //p' | sort; }

# Disables the services of all packages that were not there before, dependencies included.
disable_new_services() {
  local file
  for file in $(comm -13 <(echo "$before") <(installed) | xargs -r dpkg-query -L |
    grep -E '^/etc/init\.d/.|/lib/systemd/system/[^/@]+\.(service|socket|timer|path)$'); do
    if [[ $file = /etc/* ]]; then
      # It fails for a script that is in no runlevel.
      "${as_root[@]}" update-rc.d "${file##*/}" disable >/dev/null 2>&1 || true
    elif [ -d /run/systemd/system ]; then
      "${as_root[@]}" systemctl disable --now --quiet "${file##*/}" || echo "${file##*/} may still be enabled" >&2
    else
      "${as_root[@]}" rm -f /etc/systemd/system/*.wants/"${file##*/}"
    fi
  done
}

only_ask=no
[ "${1:-}" != --ask ] || { only_ask=yes; shift; }
groups "${@:-test}"
[ ${#missing[@]} -gt 0 ] || exit 0

as_root=(env)
[ "$(id -u)" -eq 0 ] || as_root=(sudo)
if ! has apt-get || ! has "${as_root[0]}" || [ "${INSTALL_PACKAGES:-}" = no ]; then
  [ $only_ask = yes ] || echo "This machine seems to lack what Debian calls: ${missing[*]}. Going on without." >&2
  exit 0
fi
[ $only_ask = no ] || exec "${as_root[@]}" true
echo "Installing Debian packages, with their services off: ${missing[*]}"
echo "(INSTALL_PACKAGES=no installs nothing.)"

before=$(installed)
trap disable_new_services EXIT
# Packages ask this program whether they may start a service (invoke-rc.d(8)).
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ] && [ ! -L $policy ]; then
  trap '"${as_root[@]}" rm -f $policy; disable_new_services' EXIT
  # It refuses only while this script runs, in case that the script is killed and leaves it.
  printf '#!/bin/sh\n! grep -qs packages.sh /proc/%s/cmdline || exit 101\n' $$ | "${as_root[@]}" tee $policy >/dev/null
  "${as_root[@]}" chmod 755 $policy
fi
apt() { "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 "$@" >/dev/null; }
add() { apt install -y --no-install-recommends --no-remove "${missing[@]}"; }
add 2>/dev/null || { apt update && add; } || {
  echo "Not installed: ${missing[*]}" >&2
  # Debian's relatives have other names for some.
  if grep -qx ID=debian /etc/os-release; then exit 1; fi
}
