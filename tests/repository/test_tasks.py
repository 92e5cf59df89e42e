"""A node starts its tasks in one place, so that none can end it by accident."""

import ast

from tests.repository.sources import modules

STARTERS = {"start_soon", "spawn_system_task", "run_sync_soon", "serve_listeners", "serve_tcp", "serve_ssl_over_tcp"}


def users_of(names):
    return {
        path.name
        for path, tree in modules("nodes")
        for node in ast.walk(tree)
        if names & {getattr(node, field, None) for field in ("attr", "id", "name", "arg")}
    }


def test_only_one_function_starts_tasks():
    assert users_of(STARTERS) == {"tasks.py"}
    assert not users_of({"task_status"})  # Nursery.start needs that parameter.
