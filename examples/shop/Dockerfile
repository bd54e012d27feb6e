FROM python:3.13-alpine
RUN pip install --no-cache-dir --disable-pip-version-check pg8000==1.31.2
COPY app.py /app.py
USER nobody
CMD ["python", "/app.py", "serve"]
