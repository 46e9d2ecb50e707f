#!/bin/sh
# Installs Pontoon from the files of `make release`. It starts nothing.
set -eu

usage() {
  cat <<'END'
Usage: install.sh [--client] [--prefix DIR] [--tarball] [--key FILE] [URL or DIRECTORY]

  URL or DIRECTORY  where SHA256SUMS and the release are [default: beside this script]
  --client          only the command for clusters on other machines
  --key FILE        a minisign public key: `pontoon cluster upgrade` may install what it has signed
  --prefix DIR      where the client goes [default: /usr/local for root, else ~/.local]
  --tarball         install below /usr/local, also on a machine with dpkg
END
}

fail() { echo "error: $*" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }

fetch() {
  case $from in
    http://* | https://*)
      if has curl; then
        curl --fail --silent --show-error --location --proto-redir =https --output "$work/$1" "$from/$1"
      else
        wget -q -O "$work/$1" "$from/$1"
      fi ;;
    *) cp -- "$from/$1" "$work/$1" ;;
  esac || fail "cannot get $from/$1"
}

# get NAME ENDING: fetches the file NAME_VERSION_ENDING, checks its sum, and sets $file.
get() {
  fetch SHA256SUMS
  line=$(tr -d '\r' <"$work/SHA256SUMS" | grep -E "^[0-9a-f]{64} [ *]$1_[0-9A-Za-z.+~-]+_$2\$") ||
    fail "$from/SHA256SUMS lists no $1_VERSION_$2"
  [ "$(echo "$line" | wc -l)" -eq 1 ] || fail "$from/SHA256SUMS lists several versions of $1"
  name=${line##*[ *]}
  fetch "$name"
  file=$work/$name
  if has sha256sum; then sum=$(sha256sum <"$file"); else sum=$(shasum -a 256 <"$file"); fi
  [ "${sum%% *}" = "${line%% *}" ] || fail "$name does not have the sum that SHA256SUMS lists; nothing was installed"
}

# Unpacks $file below $prefix. Files are replaced by renaming, because the old program may run.
unpack() {
  mkdir "$work/tree"
  tar -xzf "$file" -C "$work/tree"
  mkdir -p "$prefix/bin"
  # It is tried there, because /tmp may forbid programs.
  mv "$work/tree/bin/pontoon" "$work/program"
  cp "$work/program" "$prefix/bin/pontoon.new"
  if ! "$prefix/bin/pontoon.new" --version >/dev/null; then
    rm "$prefix/bin/pontoon.new"
    fail "the program does not start here: it needs $1; nothing was installed"
  fi
  (cd "$work/tree" && find . -type f) | while read -r path; do
    mkdir -p "$prefix/${path%/*}"
    cp "$work/tree/$path" "$prefix/$path.new"
    mv -f "$prefix/$path.new" "$prefix/$path"
  done
  mv -f "$prefix/bin/pontoon.new" "$prefix/bin/pontoon"
}

# Adds to $keys. A secret key is longer, and so is refused.
read_key() {
  keys="$keys $(tr -d '\r' <"$1" | grep -E '^RW[A-Za-z0-9+/]{54}$')" || fail "$1 is not a minisign public key"
}

trust_keys() {
  directory=/etc/pontoon/release-keys
  for one in $keys; do
    mkdir -p $directory
    printf 'untrusted comment: from install.sh\n%s\n' "$one" >"$directory/$(echo "$one" | sha256sum | cut -c 1-16).pub"
  done
  ls $directory/*.pub >/dev/null 2>&1 ||
    echo "This machine trusts no release key. For \`pontoon cluster upgrade\`, add one with --key FILE."
}

install_client() {
  [ -z "$keys" ] || fail "--key is for servers and nodes, not for --client"
  [ "$(id -u)" -ne 0 ] || prefix=${prefix:-/usr/local}
  prefix=${prefix:-$HOME/.local}
  if [ -e "$prefix/bin/pontoon-uninstall" ] || { [ "$prefix" = /usr/local ] && [ -e /usr/bin/pontoon ]; }; then
    fail "the whole program is installed here, and has all commands of the client"
  fi
  get pontoon-client "${system}_$arch.tar.gz"
  unpack "glibc 2.34 or later"
  echo "Installed $prefix/bin/pontoon."
  case :$PATH: in *":$prefix/bin:"*) ;; *) echo "Add $prefix/bin to your PATH." ;; esac
}

install_package() {
  [ ! -e /usr/local/bin/pontoon ] || fail "/usr/local/bin/pontoon would hide the package's program: remove it, or add --tarball"
  get pontoon "$arch.deb"
  # apt reads it as another user.
  chmod 755 "$work"
  chmod 644 "$file"
  # A new machine may have no lists of packages yet.
  { has nft && has ip; } || apt-get update -qq || true
  DEBIAN_FRONTEND=noninteractive apt-get install -qq --reinstall --install-recommends \
    -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold "$file" </dev/null
}

install_tarball() {
  [ ! -e /usr/bin/pontoon ] || fail "/usr/bin/pontoon is installed: remove its package first"
  prefix=/usr/local
  get pontoon "linux_$arch.tar.gz"
  unpack "glibc 2.34 or later, and libseccomp"
  setup=$prefix/share/pontoon/setup
  [ -e /etc/pontoon/server.yaml ] || install -D -m 640 $setup/server.yaml /etc/pontoon/server.yaml
  [ -e /etc/pontoon/agent.env ] || install -D -m 600 $setup/agent.env /etc/pontoon/agent.env
  sh $setup/postinst configure
}

install_program() {
  [ -z "$prefix" ] || fail "--prefix needs --client"
  [ "$system" = linux ] || fail "servers and nodes need Linux"
  [ "$(id -u)" -eq 0 ] || fail "run this as root, or add --client"
  PATH=$PATH:/usr/sbin:/sbin
  if [ -z "$tarball" ] && has dpkg && has apt-get; then install_package; else install_tarball; fi
  trust_keys
  for need in nft:nftables ip:iproute2 mkfs.ext4:e2fsprogs systemctl:systemd; do
    has "${need%:*}" || echo "warning: a node needs the program ${need%:*}: install ${need#*:}" >&2
  done
  if systemctl is-active --quiet pontoon-server pontoon-agent 2>/dev/null; then
    echo "Pontoon is installed. Next, on one machine at a time: systemctl try-restart pontoon-server pontoon-agent"
  else
    # On Rocky and Alma, sudo does not search /usr/local/bin.
    echo "Pontoon is installed. Next: ${prefix:+$prefix/bin/}pontoon cluster init"
  fi
}

# A download of this script that breaks off does nothing, because only the last line calls this.
main() {
  client='' tarball='' prefix='' from='' keys=''
  while [ $# -gt 0 ]; do
    case $1 in
      --client) client=yes ;;
      --tarball) tarball=yes ;;
      --prefix) prefix=${2:?--prefix needs a directory}; shift ;;
      --key) read_key "${2:?--key needs a file}"; shift ;;
      -h | --help) usage; return ;;
      -*) usage >&2; exit 2 ;;
      *) [ -z "$from" ] || fail "name one URL or directory"; from=${1%/} ;;
    esac
    shift
  done
  [ -n "$from" ] || [ -f "$0" ] || fail "name the URL or directory of the release"
  from=${from:-$(dirname "$0")}
  system=$(uname -s | tr '[:upper:]' '[:lower:]')
  arch=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
  umask 022
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' INT TERM
  if [ -n "$client" ]; then install_client; else install_program; fi
}

main "$@"
