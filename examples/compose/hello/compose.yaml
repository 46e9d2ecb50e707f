# A site with HTTPS that sleeps while nobody asks. It needs `pontoon cluster acme` once.
services:
  hello:
    image: example.test/shop/api:1
    restart: unless-stopped
    command: python3 -m http.server 8000 --directory /site
    expose: [8000]
    read_only: true
    cap_drop: [ALL]
    configs:
      - {source: page, target: /site/index.html}
    x-pontoon:
      host: ${SITE:-hello.example.com}
      sleep-after: 10m

configs:
  page:
    content: Hello from ${COMPOSE_PROJECT_NAME}
