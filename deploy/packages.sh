#!/usr/bin/env bash
# Installs missing Debian packages for the build, the tests and the demo. --test adds Docker where
# there is none, --bench also the peers of benchmarks, --package what makes a Debian package.
set -euo pipefail

packages=(
  g++ make libclang-dev             # for the bindings of RocksDB; its C++ code is in the crate
  libseccomp-dev                    # filters of system calls
  python3-venv curl                 # clients of the API, for tests
  iproute2 nftables                 # the data plane
  iptables                          # other firewalls, for tests
  ca-certificates                   # registries, and the container image
  slirp4netns                       # outbound traffic of a cluster without root
  uidmap                            # other users than root in such a cluster
  redis-server                      # the guestbook's database
  openssl                           # certificates of webhooks, for tests
  nghttp2-client                    # h2load, for tests
  prometheus                        # reads the metrics of nodes, for tests
  faketime                          # wrong clocks, for tests
  xfsprogs                          # xfs_io, which cuts a disk in chaos-nodes
  e2fsprogs mount btrfs-progs       # volumes with a size, for tests
  docker-registry apache2-utils     # a registry with logins, for tests
  skopeo umoci busybox-static       # images, for tests
  wireguard-tools                   # shows the peers of nodes, for tests
  restic                            # reads backups, for tests
)
# The runtimes, for tests. Debian's packages would replace those that came from Docker's repository.
has() { PATH="$PATH:/usr/sbin" command -v "$1" >/dev/null; }
has containerd && has runc || packages+=(containerd runc)
[ "${1:-}" != --test ] && [ "${1:-}" != --bench ] || has dockerd || packages+=(docker.io)
[ "${1:-}" != --test ] || packages+=(pebble bind9) # an ACME authority and a name server
[ "${1:-}" != --bench ] || packages+=(etcd-server nginx-light haproxy) # measured beside Pontoon
[ "${1:-}" != --package ] || packages+=(binutils dpkg-dev)
# A build that has its own libclang needs only the library.
[ -z "${BINDGEN_EXTRA_CLANG_ARGS:-}" ] || packages=("${packages[@]/libclang-dev/libclang1-14}")

missing=()
for package in "${packages[@]}"; do
  dpkg-query -W -f='${Status}' "$package" 2>/dev/null | grep -q 'install ok installed' || missing+=("$package")
done
[ ${#missing[@]} -eq 0 ] && exit 0

command -v apt-get >/dev/null || { echo "Pontoon builds on Debian; install these yourself: ${missing[*]}" >&2; exit 1; }
as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(sudo)
echo "Installing Debian packages: ${missing[*]}"
export DEBIAN_FRONTEND=noninteractive
# The services of packages must not start, because the demo runs redis-server in a pod.
install() { "${as_root[@]}" env RUNLEVEL=1 apt-get -o DPkg::Lock::Timeout=300 install -y --no-install-recommends "${missing[@]}" >/dev/null; }
install 2>/dev/null || { "${as_root[@]}" apt-get -o DPkg::Lock::Timeout=300 update -qq && install; }
