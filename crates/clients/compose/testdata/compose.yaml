name: My_Shop
include: [{path: part/included.yaml, env_file: variables}]
x-a: &a {image: a, user: a}
x-b: &b {image: b, user: b, hostname: b}
services:
  web:
    user: own
    <<: [*a, *b]
    command: echo "a b" 'c d' e\ f
    env_file: [variables, {path: missing, required: false}]
    environment: {HASH: own, GONE: 1, KEPT: 1, NAME: $COMPOSE_PROJECT_NAME}
    ports: ["81:80", "127.0.0.1:90-91:70-71/udp"]
    volumes: ["/a:/a", "/b:/b"]
    cap_add: [KILL]
    dns: 192.0.2.1
    tmpfs: /tmp
  worker:
    extends: {file: part/base.yaml, service: base}
    environment: {B: own}
    cap_add: !reset []
    depends_on: [web]
  debug: {image: a, profiles: [debug]}
