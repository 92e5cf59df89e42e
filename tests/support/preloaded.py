"""The program of the spawner in ``forks.py``, which alone imports this module."""

import json
import os
import sys
import warnings

from shardkv_cli import admin, node

list(admin.main.commands.values())  # imports them

# The first call finds the command line from the address of the environment, so it must precede a fork's changes to it.
if sys.platform != "darwin":
    import setproctitle

    setproctitle.getproctitle()


def start(words: list[str]) -> int:
    """Runs in the fork. The first word has the program and its surroundings, as JSON."""
    program, folder, variables, errors, patch = json.loads(words[0])
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(variables)
    with open(errors, "ab") as file:
        os.dup2(file.fileno(), 2)
    if variables.get("PYTHONWARNINGS") == "error":
        warnings.simplefilter("error")
    sys.argv = [program, *words[1:]]
    exec(patch, {})
    try:
        {"shardkv-admin": admin, "shardkv-node": node}[program].main()
    except SystemExit as leave:
        if not isinstance(leave.code, str):
            return leave.code or 0
        print(leave.code, file=sys.stderr)
        return 1
    return 0
