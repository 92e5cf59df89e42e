# shardkv in a container, used like the official Redis image: see docs/containers.md.
#
#   docker build -f examples/containers/Dockerfile -t shardkv .                    the node, its tools and redis-cli
#   docker build -f examples/containers/Dockerfile --target slim -t shardkv:slim . without redis-cli and redis-benchmark
#
# BASE: any Debian image with Python 3.14 or later as python3.
ARG BASE=python:3.14-slim

FROM ${BASE} AS build
RUN command -v gcc >/dev/null || \
    { apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev && rm -rf /var/lib/apt/lists/*; }
WORKDIR /source
COPY pyproject.toml hatch_build.py README.md LICENSE ./
COPY shardkv shardkv
COPY nodes nodes
COPY cli cli
# A build that cannot compile the data plane fails, instead of making a slower image. With the cache, the next build
# compiles only what has changed.
RUN --mount=type=cache,target=/source/build,sharing=locked \
    find shardkv nodes -name '*.so' -delete && \
    python3 -m venv /opt/shardkv && \
    SHARDKV_COMPILED=1 /opt/shardkv/bin/pip install --no-cache-dir . && \
    /opt/shardkv/bin/pip uninstall -q -y pip

FROM ${BASE} AS slim
# The official Python images have no bytecode of the standard library, so every start would compile it again.
RUN groupadd -r -g 999 shardkv && useradd -r -u 999 -g shardkv -d /data -s /usr/sbin/nologin shardkv && \
    mkdir /data && chown shardkv:shardkv /data && \
    python3 -m compileall -q -x '/(tests?|site-packages|idlelib|tkinter|turtledemo)/' \
        "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=build /opt/shardkv /opt/shardkv
COPY --chmod=755 examples/containers/entrypoint.sh examples/containers/shardkv-health /usr/local/bin/
RUN ln -s entrypoint.sh /usr/local/bin/redis-server && ln -s entrypoint.sh /usr/local/bin/docker-entrypoint.sh
ENV PATH=/opt/shardkv/bin:$PATH PYTHONDONTWRITEBYTECODE=1
VOLUME /data
WORKDIR /data
EXPOSE 6379
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["shardkv-health"]
# The entry point starts as root, gives /data to the user shardkv, and runs the node as that user.
ENTRYPOINT ["entrypoint.sh"]
CMD ["shardkv-node"]

# The default target.
FROM slim AS full
RUN apt-get update && apt-get install -y --no-install-recommends redis-tools && rm -rf /var/lib/apt/lists/*
