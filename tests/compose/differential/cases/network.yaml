# Names, networks and ports. ../case.py describes the format.
---
name: names
services:
  app: *app
  my_db: {<<: *my_db, expose: ["5432"], networks: {default: {aliases: [store, db.internal.test]}}}
x-test:
  inside:
    service: ask my_db
    container: ask names-my_db-1
    alias: ask store
    dots: ask db.internal.test
    network: ask my_db.names_default
    server: nslookup -type=a my_db. 127.0.0.11 | grep -c ^Name
    own: ip -o address | grep -cF " $(ping -c1 app | awk -F'[()]' 'NR == 1 { print $2 }')/"
---
name: container-name-and-links
services:
  app: {<<: *app, links: ["db:linked"]}
  db: {<<: *db, container_name: the.database, hostname: dbhost}
x-test:
  inside: {link: ask linked, container: ask the.database, host: ask dbhost}
---
name: host-name
services:
  app: {<<: *app, hostname: "{{mq|mail.example.test}}"}
x-test:
  inside: {name: hostname; echo $HOSTNAME, file: cat /etc/hostname, resolves: ask $(hostname)}
---
name: host-name-default
services:
  app: {<<: *app, volumes: ["data:/data"]}
volumes: {data: {}}
x-test:
  inside: {data: keep /data/$(hostname)}
  differs:
    edit/data: {row: host name, pontoon: up edit}
    crash/data: {row: host name, pontoon: up edit crash}
    again/data: {row: host name, pontoon: up edit crash again}
---
name: address-outlives-an-update
services:
  app: *app
  proxy: {<<: *proxy, depends_on: [app]}
x-test:
  machine:
    first address: |
      compose exec -T proxy sh -ec '
        test -s /tmp/at || nslookup -type=a app. 127.0.0.11 | sed -n "s/^Address: //p" >/tmp/at
        timeout 5 wget -qO- $(cat /tmp/at):8000/cgi-bin/who'
---
name: extra-hosts
services:
  app: {<<: *app, extra_hosts: ["fixed.test:127.0.0.{{2|3}}", "host.docker.internal:host-gateway"]}
  local: {<<: *local, network_mode: host, environment: [PORT=18020]}
x-test:
  inside: {fixed: "awk '/fixed.test/ { print $1 }' /etc/hosts", gateway: ask host.docker.internal 18020}
---
name: dns-settings
services:
  app: {<<: *app, dns: [192.168.77.254], dns_search: [corp.test], dns_opt: ["attempts:1"]}
  db: *db
x-test:
  inside: {settings: "grep -v '^#' /etc/resolv.conf | grep -Eo 'corp.test|attempts:1' | sort", service: ask db}
---
name: networks-separate
services:
  app: {<<: *app, networks: [{{front|front, back}}]}
  db: {<<: *db, networks: [back]}
networks: {front: {driver: bridge, attachable: true}, back: {}}
x-test:
  inside: {db: if test $PHASE = up; then may ask db; else ask db; fi}
---
name: network-internal
services:
  app: {<<: *app, networks: [default, closed]}
  db: {<<: *db, command: serve, networks: [closed]}
networks: {closed: {internal: true}}
x-test:
  offline: [db]
  inside: {db: ask db, way out: may nc -w 2 192.168.77.254 8999 -e true}
  machine: {way out of db: compose exec -T db sh -c 'nc -w 2 192.168.77.254 8999 -e true 2>/dev/null && echo open || echo closed'}
---
name: network-none
services:
  app: *app
  alone: {<<: *alone, command: serve, network_mode: none}
x-test:
  offline: [alone]
  machine: {way out: compose exec -T alone sh -c 'nc -w 2 192.168.77.254 8999 -e true 2>/dev/null && echo open || echo closed'}
---
name: network-host
services:
  app: {<<: *app, network_mode: host, environment: [PORT=18021]}
x-test:
  inside: {name: hostname}
  machine: {localhost: ask 127.0.0.1 18021}
  outside: {port: ask $MACHINE 18021}
---
name: network-of-service
services:
  app: {<<: *app, network_mode: "service:vpn", environment: [PORT=8001]}
  vpn: {<<: *vpn, ports: ["18022:8001"]}
x-test:
  inside: {localhost: ask 127.0.0.1, name: ask vpn 8001}
  outside: {port: ask $MACHINE 18022}
---
name: projects-share-a-network
services:
  app: {<<: *app, networks: [edge]}
networks: {edge: {external: true, name: shared-edge}}
x-test:
  files:
    other.yaml: |
      name: edge
      services: {proxy: {image: "example.test/box:plain", command: serve}}
      networks: {default: {name: shared-edge}}
  commands: {up: compose -f other.yaml up -d; up, end: compose down; compose -f other.yaml down}
  inside: {theirs: ask proxy}
---
name: port-published
services:
  app: {<<: *app, ports: ["18023:8000"]}
x-test:
  inside: {hairpin: ask $MACHINE 18023}
  machine: {localhost: ask 127.0.0.1 18023, address: ask $MACHINE 18023}
  outside: {client: ask $MACHINE 18023 client, unpublished: may ask $MACHINE 8000}
---
name: port-at-localhost
services:
  app: {<<: *app, ports: [{name: web, target: 8000, published: "18024", host_ip: 127.0.0.1, protocol: tcp, mode: host}]}
x-test:
  machine: {localhost: ask 127.0.0.1 18024}
  outside: {open: may ask $MACHINE 18024}
---
name: port-range-moves
services:
  app: {<<: *app, ports: ["{{18025-18026|18027-18028}}:7999-8000"]}
x-test:
  outside: {ports: "for port in $(seq 18025 18028); do may ask $MACHINE $port; done | grep -n yes"}
---
name: port-udp
services:
  app: {<<: *app, ports: ["18029:8001/udp"]}
x-test:
  machine:
    # Nothing listens, so the container's kernel counts the datagram under NoPorts.
    arrives: |
      count() { compose exec -T app awk '/^Udp: [0-9]/ { print $3 }' /proc/net/snmp; }
      before=$(count); echo text >/dev/udp/$MACHINE/18029; test "$(count)" -gt "$before"; echo yes
---
name: port-in-use
services:
  app: {<<: *app, ports: ["18030:8000"]}
x-test:
  commands:
    up: |
      busybox httpd -f -p 18030 &
      until ss -Hltn sport 18030 | grep -q .; do sleep 0.1; done
      may up
      kill $!; wait
      compose down; up
  outside: {port: ask $MACHINE 18030}
