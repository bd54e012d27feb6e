x-django: &django
  build: .
  environment:
    DJANGO_SECRET_KEY: ${SECRET_KEY}
    POSTGRES_PASSWORD: ${DB_PASSWORD}

services:
  web:
    <<: *django
    restart: unless-stopped
    volumes: [media:/app/media]
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck: {test: "wget -qO- 127.0.0.1:8000/version", interval: 5s, start_period: 2m}
    deploy:
      replicas: 2
      labels: {metalswarm.domain: "cms.test:8000", metalswarm.stays-with: cms_media}

  migrate:
    <<: *django
    restart: "no"
    command: python manage.py migrate --noinput
    depends_on: {db: {condition: service_healthy}}

  db:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_PASSWORD: "${DB_PASSWORD}"}
    volumes: [database:/var/lib/postgresql/data]
    healthcheck: {test: "pg_isready -h 127.0.0.1 -U postgres", interval: 10s, start_period: 2m}

volumes:
  media: {}
  database: {}
