"""Runs lines of the manual in the shell that deploying.md has prepared, with its password and TLS variables."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.production import CREATE, Production


@contextmanager
def operators_shell(cluster: Production, lines: str, meanings: Mapping[str, str]) -> Iterator[subprocess.Popen[str]]:
    """``meanings`` replace placeholders, and the import's question is answered with yes."""
    exports = "\n".join(re.findall(r"^export .*", CREATE, re.MULTILINE)).replace("change-me", cluster.password)
    lines = re.sub("|".join(map(re.escape, meanings)), lambda found: meanings[found[0]], lines)
    script = f"{exports}\n{lines.replace('shardkv-admin import', 'shardkv-admin import --yes')}"
    path = os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"]))
    with subprocess.Popen(
        ["bash", "-euc", script],
        cwd=cluster.folder,
        env=os.environ | {"PATH": path, "XDG_STATE_HOME": str(cluster.folder)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as shell:
        try:
            yield shell
        finally:
            with suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
