# Variables, and the files that make a project. ../case.py describes the format.
---
name: environment-forms
version: "3.8"
services:
  app:
    <<: *app
    environment: {TEXT: "a  b", EMPTY: "", NUMBER: 7, UNSET: null, DOLLARS: "$$(TEXT) $$$$", LINES: "a\nb", dotted.name: é, PASSWORD: "{{old|new}}"}
---
name: interpolation
services:
  app:
    <<: *app
    environment: ["A=${SET}", "B=${NONE:-${SET}}", "C=${EMPTY-x}", "D=${EMPTY:-x}", "E=${SET:+y}", "F=$COMPOSE_PROJECT_NAME", PASSED]
x-test:
  files: {.env: "SET={{one|two}}\nEMPTY=\nPASSED=file\n"}
  commands: {edit: PASSED=shell up}
---
name: env-file
services:
  app:
    <<: *app
    command: serve env-file/app
    env_file: [a.env, {path: absent.env, required: false}, {path: raw.env, format: raw}]
    environment: {WINNER: compose}
x-test:
  files:
    a.env: |
      WINNER=file
      export EDITED={{one|two}} # comment
      SINGLE='$EDITED'
      DOUBLE="$EDITED\tx"
    raw.env: RAW="$EDITED"
---
name: override-file
services:
  app: {<<: *app, environment: {A: base, B: base}, user: app, group_add: ["7"]}
x-test:
  files:
    compose.override.yaml: |
      services:
        app: {environment: [B=override], user: !reset null, group_add: !override ["8"]}
---
name: compose-file-variable
services: {app: *app}
x-test:
  files:
    .env: COMPOSE_FILE=compose.yaml:data.yaml
    data.yaml: "services: {app: {volumes: ['data:/data']}}\nvolumes: {data: {}}"
    compose.override.yaml: "services: {app: {environment: [UNREAD=1]}}"
  inside: {data: keep /data/log}
---
name: extends
services:
  app: {<<: *app, extends: {file: base/base.yaml, service: base}, environment: {B: own}}
x-test:
  files:
    base/base.yaml: "services: {base: {user: app, env_file: base.env, environment: {A: base, B: base}}}"
    base/base.env: C=relative
---
name: include
include: [{path: part/part.yaml, env_file: part/part.env, project_directory: part}]
services: {app: *app}
x-test:
  files:
    part/part.yaml: "services: {db: {image: 'example.test/box:plain', command: serve include/db, environment: [PORT=$P]}}"
    part/part.env: P=8001
  inside: {db: ask db 8001}
---
name: profiles
services:
  app: *app
  debug: {<<: *debug, profiles: [debug]}
  never: {<<: *never, profiles: [never]}
x-test:
  files: {.env: "COMPOSE_PROFILES={{|debug}}"}
---
name: entrypoint-of-image
services:
  app: {<<: *app, image: "example.test/box:entrypoint"{{|, entrypoint: []}} }
---
name: entrypoint-and-quoting
services:
  app:
    image: example.test/box:entrypoint
    restart: always
    entrypoint: serve entrypoint-and-quoting/app
    {{#|}}command: one "two words" 'th"ree' "$$(PATH)" a\ b
x-test:
  inside: {arguments: "tr '\\0' '|' </proc/$(main)/cmdline"}
---
name: image-settings
services:
  app: {<<: *app, image: "example.test/box:settings", platform: linux/@ARCHITECTURE@, pull_policy: never, environment: [REPLACED=file]}
x-test:
  inside: {directory: readlink /proc/$(main)/cwd; pwd}
---
name: image-moves-at-up
services:
  app: {<<: *app, image: "example.test/box:moving"}
x-test:
  commands:
    crash: load newer.tar; crash
    down: up; compose exec -T app sh -c 'echo $VERSION'; until compose exec -T app pidof httpd >&2; do sleep 1; done; compose down
---
name: build-context
services:
  app:
    build: {context: source, dockerfile: Recipe, target: chosen, args: {WORD: built}, network: none, labels: {a: b}, pull: false}
    command: serve build-context/app
    restart: always
x-test:
  files:
    source/text: "{{old|new}}"
    source/Recipe: |
      FROM example.test/box:plain AS chosen
      ARG WORD
      ENV WORD=$WORD
      COPY text /text
      FROM chosen
      ENV WORD=wrong
  commands: {edit: up --build}
  inside: {text: cat /text}
