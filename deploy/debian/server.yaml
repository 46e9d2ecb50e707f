# Settings of `pontoon server`. `pontoon config show` lists all of them with their values.
data-dir: /var/lib/pontoon
listen: 0.0.0.0:6443
# On a machine with several addresses: the one at which other machines reach this server.
# advertise: 10.0.0.1
# The name of this server in the cluster. The default is the name of the machine.
# node-name: server-1
# To join a cluster, name one of its servers and give a token. On a server of the cluster,
# `pontoon cluster token create --role server` prints one.
# join: https://10.0.0.1:6443
# token: pontoon.server.…
