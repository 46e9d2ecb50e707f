# One service writes a page into a volume, once for each TITLE. Two replicas serve it.
# The volume begins with the files that the image has in /usr/share/nginx/html.
services:
  write:
    image: example.test/shop/web:1
    user: root
    environment: ["TITLE=${TITLE:-News}"]
    command: sh -c 'echo "$$TITLE" >/usr/share/nginx/html/title.txt'
    volumes: ["pages:/usr/share/nginx/html"]
    network_mode: none

  page_server:
    image: example.test/shop/api:1
    restart: unless-stopped
    user: shop
    command: python3 -m http.server 8000 --directory /pages
    volumes: ["pages:/pages:ro"]
    ports: ["8081:8000"]
    deploy: {replicas: 2}
    depends_on:
      write: {condition: service_completed_successfully}

volumes:
  pages:
    x-pontoon: {size: 32m}
