services:
  web:
    command: "echo #a b b"
    environment: {GONE: !reset null, NEW: "2"}
    ports: ["81:80", "82:80"]
    volumes: ["/c:/a:ro"]
    cap_add: !override [CHOWN]
    dns: [192.0.2.2]
    tmpfs: !reset []
  worker:
    depends_on: {web: {condition: service_healthy}}
