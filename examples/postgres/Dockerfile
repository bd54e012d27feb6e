FROM postgres:17-trixie
RUN apt-get update \
 && apt-get install --yes --no-install-recommends patroni python3-consul haproxy curl \
 && rm -rf /var/lib/apt/lists/*
COPY haproxy.cfg patroni.yaml /etc/database/
COPY --chmod=755 database.sh /usr/local/bin/database
USER postgres
STOPSIGNAL SIGTERM
ENTRYPOINT []
