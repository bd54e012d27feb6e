x-miniflux: &miniflux
  build: .
  environment:
    DATABASE_URL: postgres://postgres:${DB_PASSWORD}@db/postgres?sslmode=disable

services:
  web:
    <<: *miniflux
    restart: unless-stopped
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {test: [CMD, miniflux, -healthcheck, auto], interval: 10s}
    deploy:
      replicas: 3
      labels: {metalswarm.domain: "news.test:8080"}

  migrate:
    <<: *miniflux
    restart: "no"
    command: miniflux -migrate
    depends_on: {db: {condition: service_healthy}}

  db:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [database:/var/lib/postgresql/data]
    healthcheck: {test: "pg_isready -h 127.0.0.1 -U postgres", interval: 10s, start_period: 2m}

volumes:
  database: {}
