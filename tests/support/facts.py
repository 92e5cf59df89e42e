"""Fixed process facts for tests."""

from shardkv.state.world import Facts


def some_facts(started: int) -> Facts:
    """Facts of a node that was started at ``started`` (Unix milliseconds)."""
    return Facts(
        pid=4711,
        os="Linux 6.1 x86_64",
        python="3.14.8",
        compiler="12.2.0",
        executable="/usr/bin/shardkv-node",
        config_file="",
        supervised="no",
        multiplexing="epoll",
        tcp_port=6379,
        run_id="a" * 40,
        started=started,
        rss=50 << 20,
        memory_total=8 << 30,
        cpu_user=1.5,
        cpu_sys=0.25,
        cpu_user_children=0.0,
        cpu_sys_children=0.0,
        cpu_user_main=1.5,
        cpu_sys_main=0.25,
        forks=0,
        fork_seconds=0.0,
        migrate_connections=0,
        child=None,
    )
