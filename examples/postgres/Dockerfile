FROM postgres:17-trixie
# Without a version, apt would take the newest Patroni from PostgreSQL's own repository.
RUN apt-get update \
 && apt-get install --yes --no-install-recommends 'patroni=4.0.*' python3-consul haproxy curl \
 && rm -rf /var/lib/apt/lists/*
COPY database.sh haproxy.cfg patroni.yaml *.py /etc/database/
RUN chmod -R a+rX /etc/database \
 && install /etc/database/database.sh /usr/local/bin/database \
 && install -d -m 1777 /run/database
USER postgres
STOPSIGNAL SIGTERM
ENTRYPOINT []
