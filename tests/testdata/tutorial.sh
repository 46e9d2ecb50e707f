# What the tutorial's reader has: an installed machine, a host name, an ACME authority and a place for
# backups. It runs in new network and mount namespaces, with SOURCE, PROGRAM and IMAGES set.
SITE=shop.example.test
EMAIL=ops@example.test
ACME=https://127.0.0.1:14000/dir
BACKUPS=$PWD/backups

ip link add uplink up type bridge
ip address add 192.0.2.10/24 dev uplink
ip route add default dev uplink
printf '127.0.0.1 localhost\n192.0.2.10 %s\n' $SITE >hosts
echo 'nameserver 127.0.0.1' >resolv.conf
mount --bind hosts /etc/hosts
mount --bind resolv.conf /etc/resolv.conf

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -keyout pebble.key -out pebble.crt \
  -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE
echo '{"pebble": {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
  "httpPort": 80, "tlsPort": 443, "certificate": "pebble.crt", "privateKey": "pebble.key"}}' >pebble.json
PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json >pebble.log 2>&1 &
curl -fsS --retry 30 --retry-delay 1 --retry-all-errors --cacert pebble.crt -o root.crt https://127.0.0.1:15000/roots/0
export SSL_CERT_FILE=$PWD/pebble.crt CURL_CA_BUNDLE=$PWD/root.crt

# The package's files are below this directory, and not below /.
machine=$PWD/machine
mkdir -p "$machine/etc/pontoon" "$BACKUPS"
cp "$SOURCE"/deploy/debian/{server.yaml,agent.env} "$machine/etc/pontoon"
printf '%s\n' "PONTOON_CONTAINER_LOGS=$machine/log" "PONTOON_KUBELET_DIR=$machine/kubelet" >>"$machine/etc/pontoon/agent.env"
ln -s "$SOURCE/tests/testdata/systemctl.sh" "$machine/systemctl"
export PATH=$machine:$PATH KUBECONFIG=$machine/var/lib/pontoon/admin.kubeconfig NODE_RUNTIME=process
pontoon() {
  [ "${*:1:2}" != "cluster init" ] || set -- "$@" --root "$machine"
  "$PROGRAM" "$@"
}
