# Runs the service in one container, with all data in one volume:
#
#   docker compose up --build --wait
#   docker compose exec urlshortener urlshortener ui     # prints a link that signs you in
#
# `make env` creates the file .env, in which you can change PUBLIC_URL and HTTP_PORT. The port is published only on
# 127.0.0.1. For public links with HTTPS, set these values in .env, and run `docker compose up --wait` again:
#
#   PUBLIC_URL=https://s.example
#   COMPOSE_PROFILES=https
#
# This also starts Caddy, which obtains a certificate. Its ports 80 and 443 must be reachable from the internet.
#
# Add other settings to `environment` below: the container does not read .env. For backups, see docs/backups.md.
#
# compose.cluster.yaml runs two services with PostgreSQL, RabbitMQ and Redis instead.

name: url-shortener

services:
  urlshortener: # the image has a health check
    image: url-shortener:0.1.0
    build:
      context: .
      dockerfile: docker/Dockerfile
    environment:
      PUBLIC_URL: ${PUBLIC_URL:-http://127.0.0.1:${HTTP_PORT:-8080}}
      TRUSTED_PROXIES: 172.16.0.0/12,192.168.0.0/16 # Docker's networks
      # The port is the same inside and outside, because commands such as `import` and `doctor` open PUBLIC_URL.
      SHORTENER_PORT: "${HTTP_PORT:-8080}"
      # These ports are not published. They are changed because HTTP_PORT may equal one of their defaults.
      ANALYTICS_PORT: "29081"
      SHORTENER_OPS_PORT: "29090"
      ANALYTICS_OPS_PORT: "29091"
    ports:
      - 127.0.0.1:${HTTP_PORT:-8080}:${HTTP_PORT:-8080}
    volumes:
      - data:/var/lib/urlshortener
    user: "10001:10001"
    read_only: true
    tmpfs:
      - /tmp
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges:true
    stop_grace_period: 30s
    restart: unless-stopped

  caddy:
    profiles: [https]
    image: caddy:2.11.9-alpine
    # A click with a known request ID is not counted again, so the ID must not come from the visitor.
    command:
      - caddy
      - reverse-proxy
      - --from=${PUBLIC_URL:-localhost}
      - --to=urlshortener:${HTTP_PORT:-8080}
      - --header-up=X-Edge-Request-Id:{http.request.uuid}
    ports:
      - 80:80
      - 443:443
    volumes:
      - certificates:/data
    restart: unless-stopped

volumes:
  data:
    name: urlshortener # the same as in the README's `docker run` command
  certificates:
