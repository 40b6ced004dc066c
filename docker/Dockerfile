# A node of rs3gw. From the repository's folder: docker build -f docker/Dockerfile -t rs3gw .
# With --build-arg COMMIT=$(git rev-parse --short HEAD), nodes say what they were built from.
FROM python:3.15-slim-bookworm AS build
COPY . /src
ARG COMMIT=""
RUN echo "$COMMIT" >/src/COMMIT && sh /src/docker/build.sh /opt/rs3gw/venv

FROM python:3.15-slim-bookworm AS node
# The worker's private broker, and curl for the health checks of compose files.
RUN apt-get update && apt-get install -y --no-install-recommends curl redis-server && rm -rf /var/lib/apt/lists/*
# Python's image has no compiled standard library, and the node's user may not write one. Without this
# step, every command would compile the modules that it imports.
RUN python -m compileall -q -j 0 -x '/(site-packages|tests?)/' "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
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

# For MinIO's compose files: docker build -f docker/Dockerfile --target in-place-of-minio -t rs3gw:minio .
# It starts as root, gives a volume of root to the user 10001, and runs the node as the volume's owner.
FROM node AS in-place-of-minio
USER 0
RUN ln -s /opt/rs3gw/minio/minio /opt/rs3gw/minio/silo /opt/rs3gw/minio/mc /usr/bin/ \
    && ln -s minio /usr/bin/docker-entrypoint.sh
ENV RS3GW_VOLUME_USER=10001 \
    RS3GW_DATA_DIR=/data
WORKDIR /
VOLUME /data
CMD ["server", "/data"]

# Without --target, the last stage is built: the one that is never root.
FROM node
