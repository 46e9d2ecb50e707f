name: hello
services:
  web:
    image: registry.example.test:5000/hello:1
    # The page has a line for each boot, so it shows whether the volume has kept its data.
    command: [sh, -c, "cat /proc/sys/kernel/random/boot_id >>/www/index.html; exec httpd -f -p 8080 -h /www"]
    expose: ["8080"]
    volumes: ["pages:/www"]
    restart: always
    stop_grace_period: 2s
    x-pontoon: {host: hello.example.test}
volumes:
  pages:
