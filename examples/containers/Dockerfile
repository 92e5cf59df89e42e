# shardkv in a container, used like the official Redis image: see docs/containers.md.
#
#   docker build -f examples/containers/Dockerfile -t shardkv .                    the node, its tools and redis-cli
#   docker build -f examples/containers/Dockerfile --target slim -t shardkv:slim . without redis-cli and redis-benchmark
#
# BASE: any Debian image with Python 3.11 or later.
ARG BASE=python:3.13-slim

FROM ${BASE} AS build
RUN command -v gcc >/dev/null || \
    { apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev && rm -rf /var/lib/apt/lists/*; }
WORKDIR /source
COPY pyproject.toml hatch_build.py README.md LICENSE ./
COPY shardkv shardkv
COPY nodes nodes
COPY cli cli
# A build that cannot compile the data plane fails, instead of making a slower image.
RUN find . -name '*.so' -delete && \
    python3 -m venv /opt/shardkv && \
    SHARDKV_COMPILED=1 /opt/shardkv/bin/pip install --no-cache-dir . && \
    /opt/shardkv/bin/pip uninstall -q -y pip

FROM ${BASE} AS slim
RUN groupadd -r -g 999 shardkv && useradd -r -u 999 -g shardkv -d /data -s /usr/sbin/nologin shardkv && \
    mkdir /data && chown shardkv:shardkv /data
COPY --from=build /opt/shardkv /opt/shardkv
COPY --chmod=755 examples/containers/entrypoint.sh examples/containers/shardkv-health /usr/local/bin/
RUN ln -s entrypoint.sh /usr/local/bin/redis-server
ENV PATH=/opt/shardkv/bin:$PATH PYTHONDONTWRITEBYTECODE=1
VOLUME /data
WORKDIR /data
EXPOSE 6379
USER 999:999
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["shardkv-health"]
ENTRYPOINT ["entrypoint.sh"]
CMD ["shardkv-node"]

# The default target.
FROM slim AS full
USER root
RUN apt-get update && apt-get install -y --no-install-recommends redis-tools && rm -rf /var/lib/apt/lists/*
USER 999:999
