# Users, rights and limits. ../case.py describes the format.
---
name: defaults
services: {app: *app}
x-test:
  inside:
    pid: main
    rights: status 'CapEff|CapBnd|NoNewPrivs|Seccomp|Umask'
    directory: pwd; owner / /tmp
    shm: size /dev/shm; owner /dev/shm
    token: may ls /var/run/secrets
    localhost: ask localhost
---
name: user-by-number
services:
  app: {<<: *app, user: "{{1000|1234:5678}}"}
---
name: user-by-name
services:
  app: {<<: *app, user: "{{app|app:video}}"}
---
name: user-binds-low-port
services:
  app: {<<: *app, user: "1234", environment: [PORT=80]}
x-test:
  inside: {port: ask 127.0.0.1 80}
---
name: groups
services:
  app: {<<: *app, user: app, group_add: [video, "4321"]}
---
name: working-directory
services:
  app: {<<: *app, working_dir: "{{/seed|/made/here}}"}
x-test:
  inside: {directory: readlink /proc/$(main)/cwd; owner $PWD}
---
name: capabilities
services:
  app: {<<: *app, cap_drop: [{{ALL|CHOWN}}], cap_add: [NET_ADMIN, CAP_KILL]}
x-test:
  inside: {rights: status 'CapEff|CapBnd|CapAmb'}
---
name: security-options
services:
  app: {<<: *app, security_opt: ["{{no-new-privileges:true|seccomp=unconfined}}"], userns_mode: host, runtime: runc}
x-test:
  inside: {rights: status 'NoNewPrivs|Seccomp', users: cat /proc/self/uid_map}
---
name: init
services:
  app: {<<: *app, init: {{true|false}} }
x-test:
  inside: {first: may test $(main) = 1}
---
name: terminal
services:
  app: {<<: *app, tty: {{true|false}}, stdin_open: true, attach: false}
x-test:
  inside: {input: stat -Lc %F /proc/$(main)/fd/0}
---
name: host-namespaces
services:
  app: *app
  monitor: {<<: *monitor, pid: host, ipc: host}
x-test:
  machine:
    pid: may test "$(compose exec -T monitor readlink /proc/self/ns/pid)" = "$(readlink /proc/self/ns/pid)"
    ipc: may test "$(compose exec -T monitor readlink /proc/self/ns/ipc)" = "$(readlink /proc/self/ns/ipc)"
---
name: sysctls
services:
  app: {<<: *app, sysctls: {net.ipv4.conf.all.src_valid_mark: 1, net.core.somaxconn: {{777|888}}, kernel.msgmax: 9000}}
x-test:
  inside: {values: sysctl net.ipv4.conf.all.src_valid_mark net.core.somaxconn kernel.msgmax}
---
name: ulimits
services:
  app: {<<: *app, ulimits: {core: 0, nofile: {soft: {{500|600}}, hard: 1000}}}
x-test:
  # Under Docker with runc 1.1.5, the soft limit of an exec is sometimes the hard one.
  inside: {main: grep -E 'core|open' /proc/$(main)/limits, exec: ulimit -Hn}
---
name: limits
services:
  app: {<<: *app, mem_limit: {{64m|96m}}, cpus: 0.5, pids_limit: 90}
x-test:
  inside: {memory: cgroup memory.limit_in_bytes memory.max, cpu: cgroup cpu.cfs_quota_us cpu.max, pids: cgroup pids.max pids.max}
---
name: limits-in-deploy
services:
  app: {<<: *app, deploy: {resources: {limits: {memory: 80M, cpus: "{{0.75|1}}", pids: 70}}}}
x-test:
  inside: {memory: cgroup memory.limit_in_bytes memory.max, cpu: cgroup cpu.cfs_quota_us cpu.max, pids: cgroup pids.max pids.max}
---
name: cpu-quota
services:
  app: {<<: *app, cpu_period: 100000, cpu_quota: {{60000|70000}} }
x-test:
  inside: {cpu: cgroup cpu.cfs_quota_us cpu.max}
---
name: devices
services:
  app: {<<: *app, devices: ["/dev/zero:/dev/stick", {source: /dev/null, target: /dev/bus/sink, permissions: rw}]}
x-test:
  inside: {nodes: "stat -c '%F %t:%T %a' /dev/stick /dev/bus/sink", read: head -c 4 /dev/stick | xxd -p}
