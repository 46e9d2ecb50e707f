#!/bin/sh
# install.sh PROGRAM: leaves on a simulated machine what deploy/install.sh --tarball leaves on a real one.
# Packing a real tarball would need Cargo, and take longer than the page that is tested.
set -eu
deploy=$(dirname "$0")/../../deploy
setup=/usr/local/share/pontoon/setup

ln -s "$1" /usr/local/bin/pontoon
install "$deploy/uninstall.sh" /usr/local/bin/pontoon-uninstall
install -D -m 644 -t /usr/local/lib/systemd/system "$deploy"/systemd/*.service
install -D -m 644 -t $setup "$deploy/debian/postinst" "$deploy/debian/postrm"
install -D -m 640 "$deploy/debian/server.yaml" /etc/pontoon/server.yaml
install -D -m 600 "$deploy/debian/agent.env" /etc/pontoon/agent.env
sh $setup/postinst configure
