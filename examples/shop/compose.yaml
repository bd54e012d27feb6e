x-app: &app
  build: .
  environment: {DB_PASSWORD: "${DB_PASSWORD}"}

services:
  web:
    <<: *app
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {test: "wget -qO- 127.0.0.1:8000/health", interval: 5s, start_period: 30s}
    deploy:
      replicas: 2
      labels: {metalswarm.domain: "shop.example.net:8000"}

  migrate:
    <<: *app
    command: python /app.py migrate
    depends_on: {db: {condition: service_healthy}}

  report:
    <<: *app
    command: python /app.py report
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      labels: {metalswarm.schedule: "0 3 * * *"}

  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [data:/var/lib/postgresql/data]
    healthcheck: {test: "pg_isready -h 127.0.0.1 -U postgres", interval: 5s, start_period: 1m}
    deploy:
      endpoint_mode: dnsrr # a virtual IP would cut idle connections
      placement: {constraints: [node.role == worker]}

volumes:
  data:
