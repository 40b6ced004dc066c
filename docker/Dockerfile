# A node of rs3gw. From the repository's folder: docker build -f docker/Dockerfile -t rs3gw .
# With --build-arg COMMIT=$(git rev-parse --short HEAD), nodes say what they were built from.
FROM python:3.14-slim-bookworm AS build
COPY . /src
ARG COMMIT=""
RUN echo "$COMMIT" >/src/COMMIT && sh /src/docker/build.sh /opt/rs3gw/venv

FROM python:3.14-slim-bookworm
# The worker's private broker, and curl for the health checks of compose files.
RUN apt-get update && apt-get install -y --no-install-recommends curl redis-server && rm -rf /var/lib/apt/lists/*
# Any user may run it: one that the image does not know is in group 0.
RUN install -d -o 10001 -g 0 -m 770 /var/lib/rs3gw /data $(seq -f /mnt/disk-%g 12)
COPY --from=build /opt/rs3gw/venv /opt/rs3gw/venv
COPY docker/health.py /opt/rs3gw/
COPY docker/minio /opt/rs3gw/minio
ENV PATH=/opt/rs3gw/venv/bin:/usr/local/bin:/usr/bin:/bin:/opt/rs3gw/minio \
    PYTHONUNBUFFERED=1 \
    RS3GW_BIND_ADDR=0.0.0.0:9000 \
    RS3GW_DATA_DIR=/var/lib/rs3gw
USER 10001
WORKDIR /var/lib/rs3gw
VOLUME /var/lib/rs3gw
# S3, admin, API and metrics; then the port for other nodes.
EXPOSE 9000 9001
HEALTHCHECK --interval=10s --timeout=5s --start-period=2m CMD ["python", "/opt/rs3gw/health.py"]
ENTRYPOINT ["rs3gw"]
# The whole node. Where `serve --init` is the command instead, another container runs `worker`.
CMD ["serve", "--init", "--worker"]
