FROM python:3.13-slim
ENV PYTHONUNBUFFERED=1 DJANGO_SETTINGS_MODULE=mysite.settings.production
COPY requirements.txt /
RUN pip install -r /requirements.txt
WORKDIR /app
RUN mkdir media && chown -R nobody /app
COPY --chown=nobody . .
USER nobody
RUN DJANGO_SECRET_KEY=unused POSTGRES_PASSWORD=unused python manage.py collectstatic --noinput
CMD ["gunicorn", "mysite.wsgi:application", "--bind", "0.0.0.0:8000", "--threads", "16"]
