#!/usr/bin/env bash
# Runs at each boot of the fresh machine: three commands lead to HTTPS, the site survives a reboot,
# an upgrade and `cluster reboot`, and a removal leaves nothing. On Debian 13, each runtime then runs a pod with limits.
set -Eeuo pipefail
[ "$0" = /mnt/inside.sh ] || { echo "This is for the machine of run.sh" >&2; exit 2; }
cd /root

failed() {
  echo "failed in line $1: $2"
  timeout 60 pontoon why || true
  journalctl --no-pager --boot --lines 60 --unit 'pontoon-*' --unit pebble --unit registry
}
trap '[ $BASH_SUBSHELL != 0 ] || failed $LINENO "$BASH_COMMAND"' ERR

timed() {
  local began=${EPOCHREALTIME/./} tenths
  echo "\$ ${*:2}"
  "${@:2}"
  tenths=$(((${EPOCHREALTIME/./} - began) / 100000))
  printf 'took %4d.%d s: %s\n' $((tenths / 10)) $((tenths % 10)) "$1"
}
await() {
  local deadline=$((SECONDS + 300))
  until "$@" 2>said; do
    [ $SECONDS -lt $deadline ] || { cat said; return 1; }
    sleep 0.5
  done
}
refused() { ! "${@:2}" >said 2>&1 && grep "$1" said; }
site_answers() {
  curl -fsS --max-time 10 --cacert pebble.crt https://hello.example.test/ >page && grep -f /proc/sys/kernel/random/boot_id page
}

# What the internet is to a real machine: names, a registry and an ACME authority.
outside() {
  echo '192.0.2.10 hello.example.test acme.example.test registry.example.test' >>/etc/hosts
  cat /mnt/root.crt >>/etc/ssl/certs/ca-certificates.crt
  echo '{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80, "tlsPort": 443,
    "certificate": "/mnt/outside.crt", "privateKey": "/mnt/outside.key"}}' >pebble.json
  echo '{version: 0.1, log: {level: error}, storage: {inmemory: {}},
    http: {addr: ":5000", tls: {certificate: /mnt/outside.crt, key: /mnt/outside.key}}}' >registry.yaml
  systemd-run --quiet --unit pebble --setenv PEBBLE_VA_NOSLEEP=1 pebble -config /root/pebble.json
  systemd-run --quiet --unit registry docker-registry serve /root/registry.yaml
  await curl -fsS --output pebble.crt https://acme.example.test:15000/roots/0
  await skopeo copy --quiet oci-archive:/mnt/hello.tar docker://registry.example.test:5000/hello:1
}

# All that must be the same before Pontoon and after it.
state() {
  ip -brief link | cut -d ' ' -f 1
  ip -4 -brief address
  ip -4 route show table all
  ip rule
  nft list ruleset
  losetup --list
  cat /proc/sys/net/ipv4/ip_forward /etc/passwd /etc/group
  findmnt --list --noheadings --output TARGET | grep -vE '^/(proc|sys|run/credentials)' | sort
  pgrep --list-full --full 'pontoon|httpd|__(shim|dns|gateway)' || true
  systemctl list-units --all --no-legend 'pontoon*'
  find /etc /usr /run /tmp /var /root /sys/fs/cgroup -ignore_readdir_race \( -iname '*pontoon*' -o -name 'kube*' \) -prune -print | sort
  find /var/lib /var/log -maxdepth 1 -type d | sort
}

runs() { cmp "/proc/$(systemctl show --value --property MainPID "pontoon-$1")/exe" "$2"; }

# upgrade PREFIX: there is only one build, so the installed one is first made to differ from it.
upgrade() {
  local program=$1/bin/pontoon
  cp "$program" new-build
  { cat new-build; echo old; } >old-build
  install old-build "$program.new"
  mv "$program.new" "$program"
  rm -r "$1/share/pontoon/examples"
  systemctl restart pontoon-{updater,server,agent}
  await site_answers
  await pontoon cluster upgrade /mnt/release/*.release --dry-run

  timed "cluster upgrade in $1" pontoon cluster upgrade /mnt/release/*.release
  runs server new-build
  runs agent new-build
  systemctl restart pontoon-updater
  await runs updater old-build
  # It is refused until the updater has reported again.
  await pontoon cluster upgrade --finish
  await runs updater new-build
  await pontoon cluster reboot --dry-run
  test -d "$1/share/pontoon/examples"
  site_answers
}

limits_hold_under_each_runtime() {
  test "$(stat --file-system --format %T /sys/fs/cgroup)" = cgroup2fs
  systemctl start containerd docker
  sh /mnt/release/install.sh
  pontoon cluster init
  echo PONTOON_RUNTIME=process,containerd,docker >>/etc/pontoon/agent.env
  systemctl restart pontoon-agent
  for runtime in process containerd docker; do
    await pontoon image load --runtime $runtime /mnt/hello.tar
    sed "s/RUNTIME/$runtime/" /mnt/limited.yaml | pontoon apply -f -
    await pontoon wait --for=condition=Ready pod/$runtime
    pontoon exec $runtime -- sh -c 'cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/cpu.max; ulimit -n' | tee limits
    printf '%s\n' $((64 << 20)) '50000 100000' 1048576 | diff - limits
    pontoon exec $runtime -- sh -c 'text=x; while :; do text=$text$text; done' || true
    await ran_out_of_memory $runtime
  done
}
ran_out_of_memory() { pontoon get pod "$1" -o json | grep OOMKilled; }

first_boot() {
  outside
  # A firewall that drops by default, in which the agent puts rules of its own.
  echo 'table inet wall { chain forward { type filter hook forward priority 0; policy drop; }; }' >/etc/nftables.conf
  systemctl enable --now --quiet nftables
  state >before
  cp /mnt/compose.yaml .

  timed "install.sh" sh /mnt/release/install.sh
  timed "cluster init" pontoon cluster init --acme https://acme.example.test:14000/dir --acme-email ops@example.test
  timed "apply" pontoon apply -f compose.yaml
  timed "until the answer over HTTPS" await site_answers
  cp page first-page
  echo "passed: first boot"
}

second_boot() {
  await site_answers
  printf 'took %6.1f s: from the second boot until the answer\n' "$(cut -d ' ' -f 1 /proc/uptime)"
  grep -f first-page page

  await refused 'trusts no release key' pontoon cluster upgrade /mnt/release/*.release --dry-run
  install -D -m 644 /mnt/release.pub /etc/pontoon/release-keys/release.pub
  upgrade /usr
  test -z "$(dpkg --verify pontoon | grep /usr/bin)"

  # The reboot ends this script.
  touch rebooted
  echo "passed: second boot"
  pontoon cluster reboot --detach || { rm rebooted; false; }
  sleep 600 || exit
  rm rebooted
  echo "The machine did not reboot."
  false
}

third_boot() {
  await site_answers
  await timeout 300 pontoon cluster reboot --attach
  refused 'add --yes' pontoon-uninstall
  site_answers

  echo "The tarball takes over the data of the package."
  pontoon-uninstall --yes --keep-data
  test ! -e /usr/bin/pontoon
  hash -r
  sh /mnt/release/install.sh --tarball --key /mnt/release.pub
  pontoon cluster init
  await site_answers
  grep -f first-page page
  upgrade /usr/local

  echo "The removal ends pods without their agent, and deletes nothing through a mount."
  systemctl stop pontoon-agent
  mkdir -p /srv/own '/var/lib/pontoon-agent/bound 1'
  echo precious >/srv/own/file
  mount --bind /srv/own '/var/lib/pontoon-agent/bound 1'
  refused 'mounts are in use' pontoon-uninstall --yes 3<'/var/lib/pontoon-agent/bound 1/file'
  test -e /var/lib/pontoon/admin.kubeconfig
  pontoon-uninstall --yes
  grep precious /srv/own/file

  echo "A new cluster starts without a reboot, and its removal leaves nothing."
  state | diff before -
  hash -r
  sh /mnt/release/install.sh
  pontoon cluster init
  await pontoon wait --for=condition=Ready node/fresh
  timed "pontoon-uninstall" pontoon-uninstall --yes
  state | diff before -

  hash -r
  if grep -qx 'VERSION_ID="13"' /etc/os-release; then limits_hold_under_each_runtime; fi
  echo "passed: third boot"
}

if [ -e rebooted ]; then third_boot; elif [ -e first-page ]; then second_boot; else first_boot; fi
