FROM debian:trixie-slim
COPY miniflux /usr/bin/miniflux
ENV LISTEN_ADDR=0.0.0.0:8080
USER nobody
CMD ["miniflux"]
