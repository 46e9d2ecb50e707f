# What containers keep. ../case.py describes the format.
---
name: writable-layer
services: {app: *app}
x-test:
  inside: {layer: keep /tmp/log}
---
name: named-volume
services:
  app: {<<: *app, user: app, volumes: ["data:/seed"]}
volumes: {data: {driver: local, name: named_volume.data}}
x-test:
  inside: {data: keep /seed/log, filled: owner /seed /seed/file; cat /seed/file}
---
name: volume-removed
services:
  app: {<<: *app, volumes: ["data:/data"]}
volumes: {data: {}}
x-test:
  commands: {down: compose down -v}
  inside: {data: keep /data/log}
---
name: volume-at-new-path
services:
  app: {<<: *app, volumes: ["data:/new"]}
volumes: {data: {}}
x-test:
  inside: {mode: owner /new}
  differs: {"*/mode": {row: new volumes, pontoon: "/new 0:0 777"}}
---
name: volume-nocopy
services:
  app: {<<: *app, volumes: [{type: volume, source: data, target: /seed, read_only: {{false|true}}, volume: {nocopy: true}}]}
volumes: {data: {}}
x-test:
  inside: {writable: may touch /seed/own, content: ls -A /seed}
---
name: anonymous-volume
services:
  app: {<<: *app, volumes: [/data]}
x-test:
  inside: {data: keep /data/log}
  differs: {again/data: {row: anonymous volumes, pontoon: up edit crash again}}
---
name: volume-of-image
services:
  app: {<<: *app, image: "example.test/box:volume", volumes: ["./inner:/seed/inner"]}
x-test:
  inside: {data: keep /seed/log, inner: keep /seed/inner/log, filled: owner /seed /seed/file}
  differs: {again/data: {row: anonymous volumes, pontoon: up edit crash again}}
---
name: volumes-from
services:
  app: {<<: *app, volumes_from: ["db:ro"]}
  db: {<<: *db, volumes: ["data:/data"], environment: [ON_START=echo db >>/data/log]}
volumes: {data: {}}
x-test:
  inside: {data: cat /data/log, writable: may touch /data/log}
  differs: {"*/writable": {row: mount options, pontoon: "no"}}
---
name: volume-binds-a-path
services:
  app: {<<: *app, volumes: ["data:/data"]}
volumes: {data: {driver_opts: {type: none, o: bind, device: $PWD/disk}}}
x-test:
  files: {disk/first: text}
  commands: {up: echo PWD=$PWD >.env; up}
  inside: {data: keep /data/log}
  machine: {disk: cat disk/log}
---
name: bind-missing-directory
services:
  app:
    <<: *app
    volumes: [{type: bind, source: ./made, target: /data, consistency: cached, bind: {create_host_path: true}}]
x-test:
  inside: {data: keep /data/log, mode: owner /data}
  machine: {disk: owner made/log; cat made/log}
---
name: bind-keeps-owner
services:
  app: {<<: *app, volumes: ["./key:/certs/key:ro", "./conf:/conf:ro", "./state:/state"]}
x-test:
  files: {key: "{{old|new}}", conf/run: script, state: ""}
  commands: {up: "chown 999:998 key state; chmod 600 key; chmod 750 conf/run; up"}
  inside: {modes: owner /certs/key /conf/run /state, key: cat /certs/key, writable: may touch /certs/key; may touch /conf/x, state: keep /state}
---
name: bind-file-changes
services:
  app: {<<: *app, command: serve bind-file-changes/app, volumes: ["./conf:/conf:ro"]}
x-test:
  files: {conf: "{{old|new}}"}
  inside: {text: cat /conf}
---
name: secret-arrives-at-restart
services:
  app: {<<: *app, command: serve secret-arrives-at-restart/app, secrets: [word]}
secrets: {word: {file: ./word}}
x-test:
  files: {word: "{{old|new}}"}
  commands: {up: up; printf new >word; compose restart; compose exec -T app touch /later; up}
  inside: {word: cat /run/secrets/word, layer: ls /later 2>/dev/null || echo none}
---
name: restart-keeps-the-secrets-of-up
services:
  app: {<<: *app, command: serve restart-keeps-the-secrets-of-up/app, secrets: [word], configs: [stage]}
secrets: {word: {file: "./${STAGE:-dev}"}}
configs: {stage: {content: "${STAGE:-dev}"}}
x-test:
  files: {dev: weak, prod: strong}
  commands: {up: STAGE=prod up; compose restart, edit: STAGE=prod up, again: STAGE=prod up}
  inside: {word: cat /run/secrets/word, stage: cat /stage}
---
name: projects-share-a-folder
services:
  app: {<<: *app, volumes: ["./media:/data"]}
x-test:
  files:
    other.yaml: |
      name: downloader
      services:
        loader: {image: "example.test/box:plain", command: serve, volumes: ["./media:/data"], environment: [ON_START=echo film >/data/film]}
  commands: {up: compose -f other.yaml up -d; up, end: compose down; compose -f other.yaml down}
  inside: {theirs: cat /data/film, ours: keep /data/log}
---
name: read-only-with-tmpfs
services:
  app: {<<: *app, read_only: true, tmpfs: [/tmp, "/cache:size=4m,mode=0750,uid=1000,gid=50,exec"]}
x-test:
  inside: {root: may touch /file, kept: keep /tmp/log, modes: owner /tmp /cache, options: options /tmp; options /cache, size: size /cache}
  differs: {crash/modes: {row: tmpfs, pontoon: "/tmp 0:0 1777\n/cache 1000:50 750"}}
---
name: tmpfs-and-shm
services:
  app: {<<: *app, shm_size: {{16m|128m}}, volumes: [{type: tmpfs, target: /cache, tmpfs: {size: 2097152, mode: 0o770}}]}
x-test:
  inside: {sizes: size /cache; size /dev/shm, mode: owner /cache, kept: keep /cache/log, shm: keep /dev/shm/log}
  differs: {crash/mode: {row: tmpfs, pontoon: "/cache 0:0 770"}}
---
name: secrets
services:
  app: {<<: *app, secrets: [key, {source: word, target: renamed, uid: "1000", gid: "50", mode: 0440}]}
secrets: {key: {file: ./key}, word: {environment: WORD}}
x-test:
  files: {key: "{{old|new}}", .env: "WORD={{one|two}}"}
  commands: {up: "chown 999:999 key; chmod 600 key; up"}
  inside: {modes: owner /run/secrets/*, texts: cat /run/secrets/*}
---
name: configs
services:
  app: {<<: *app, configs: [file, word, {source: inline, target: /etc/app.conf, uid: "1000", gid: "50", mode: 0400}]}
configs: {file: {file: ./file}, word: {environment: WORD}, inline: {content: "word=${WORD} $$kept"}}
x-test:
  files: {file: "{{old|new}}", .env: "WORD={{one|two}}"}
  inside: {modes: owner /file /word /etc/app.conf, texts: cat /file /word /etc/app.conf}
