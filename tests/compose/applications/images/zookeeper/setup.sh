echo zookeeper:x:1000:1000::/:/bin/sh >>etc/passwd
echo zookeeper:x:1000: >>etc/group
install -d -o 1000 -g 1000 conf data datalog logs
launcher() {
  install /dev/stdin "usr/local/bin/$1" <<END
#!/bin/sh
exec /usr/lib/jvm/default-java/bin/java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
  -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.$2
END
}
launcher zkServer.sh 'server.quorum.QuorumPeerMain /conf/zoo.cfg'
launcher zkCli.sh 'ZooKeeperMain "$@"'
