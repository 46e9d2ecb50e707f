# nginx, an API in Python, and PostgreSQL. `make images` makes the images.
#   DB_PASSWORD=... pontoon apply -f compose.yaml
x-database: &database
  PGHOST: db
  PGUSER: shop
  PGDATABASE: postgres
  PGPASSWORD: ${DB_PASSWORD:?choose a password for the database}

services:
  web:
    image: example.test/shop/web:1
    restart: unless-stopped
    ports: ["8080:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    networks: [front]
    depends_on: [api]

  api:
    image: example.test/shop/api:1
    restart: unless-stopped
    environment: *database
    networks: [front, back]
    mem_limit: 128m
    depends_on:
      migrate: {condition: service_completed_successfully}

  migrate:
    image: example.test/shop/db:1
    command: psql -c "CREATE TABLE IF NOT EXISTS orders (id serial, item text)"
    environment: *database
    networks: [back]
    restart: on-failure
    depends_on:
      db: {condition: service_healthy}

  db:
    image: example.test/shop/db:1
    restart: unless-stopped
    environment: *database
    volumes: ["data:/data"]
    networks: [back]
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U "$$PGUSER"
      interval: 5s

networks:
  front:
  back: {internal: true}

volumes:
  data:
    x-pontoon: {size: 256m}
