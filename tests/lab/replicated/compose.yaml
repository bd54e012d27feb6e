include: [../postgres/compose.yaml]

x-django: &django
  build: .
  environment:
    DJANGO_SECRET_KEY: ${SECRET_KEY}
    POSTGRES_PASSWORD: ${DB_APP_PASSWORD}
    PGCONNECT_TIMEOUT: "2"

services:
  web:
    <<: *django
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {test: "wget -qO- 127.0.0.1:8000/alive", interval: 5s, start_period: 5m}
    deploy:
      replicas: 2
      labels: {metalswarm.domain: "cms.test:8000"}

  migrate:
    <<: *django
    restart: "no"
    command: python manage.py migrate --noinput
    depends_on: {db: {condition: service_healthy}}
