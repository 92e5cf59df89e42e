"""The code blocks of the README and the manual run, and their links resolve."""

import configparser
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from shardkv_cli.launcher.processes import read_record

from shardkv.config.conffile import read
from shardkv.engine.modules.tables import load_config
from tests.support.manual import ROOT, anchors, blocks
from tests.support.ports import free_run_of_ports

pytestmark = pytest.mark.wire

PAGES = ["README.md", *sorted(str(path.relative_to(ROOT)) for path in (ROOT / "docs").glob("*.md"))]
#: The placeholder ports used in the pages.
PORTS = re.compile(r"\b700(\d)\b")


#: Most pages start a cluster, which takes seconds.
MARKS = {"docs/using.md": ()}
SHELL_PAGES = [pytest.param(page, marks=MARKS.get(page, pytest.mark.extended)) for page in PAGES if blocks(page, "sh")]
#: The clients of two pages need the cluster of deploying.md, so test_launched_hosts.py runs them.
PYTHON_PAGES = [page for page in PAGES if page not in ("docs/deploying.md", "docs/clients.md")]


def run(words: list[str], code: str, folder: Path) -> str:
    """Run code as a reader would, and end whatever it leaves running."""
    first = free_run_of_ports(10)
    code = PORTS.sub(lambda found: str(first + int(found[1])), code)
    path = os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"]))
    process = subprocess.Popen(
        [*words, code],
        cwd=folder,
        env={**os.environ, "PATH": path},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )
    try:
        said, _ = process.communicate(timeout=450)
    finally:
        for record in filter(None, map(read_record, folder.glob("*/"))):  # a launcher has a session of its own
            record.stop(signal.SIGKILL, 10)
        if process.poll() is None or words[0] == "bash":
            try:
                os.killpg(process.pid, signal.SIGTERM)
            except ProcessLookupError:
                pass
    assert process.returncode == 0, said[-3000:]
    return said


@pytest.mark.parametrize("page", SHELL_PAGES)
def test_the_shell_commands_of_a_page_work(page: str, tmp_path: Path) -> None:
    # What runs in the background must not hold the output open.
    script = "\n".join(blocks(page, "sh"))
    run(
        ["bash", "-euo", "pipefail", "-c"],
        re.sub(r" &$|(?<= )&(?= )", " >/dev/null 2>&1 &", script, flags=re.M),
        tmp_path,
    )


@pytest.mark.parametrize(
    ("page", "number"), [(page, at) for page in PYTHON_PAGES for at in range(len(blocks(page, "python")))]
)
def test_the_python_of_a_page_runs(page: str, number: int, tmp_path: Path) -> None:
    run([sys.executable, "-c"], blocks(page, "python")[number], tmp_path)


def test_the_files_that_pages_show_can_be_read() -> None:
    files = [ROOT / "examples/node.conf", *(ROOT / "examples/systemd").iterdir()]
    shown = [code for page in PAGES for code in blocks(page, "ini")]
    for code in shown + [file.read_text() for file in files]:
        if "[Service]" in code:
            unit = configparser.ConfigParser(interpolation=None, strict=False)
            unit.read_string(code)
            is_drop_in = not unit.has_section("Unit")
            assert is_drop_in or unit["Service"]["ExecStart"].split()[0].endswith("shardkv-node")
        else:
            load_config(list(read(code, "node.conf", lambda pattern: [])))


@pytest.mark.parametrize("page", [*PAGES, "tests/bench/README.md", "tests/types/search/README.md"])
def test_links_lead_to_a_file_and_its_heading(page: str) -> None:
    broken = []
    for path, fragment in re.findall(r"\]\(([^)#:]*)(?:#([^)]+))?\)", (ROOT / page).read_text()):
        target = (ROOT / page).parent / path if path else ROOT / page
        if not target.exists() or (fragment and fragment not in anchors(target)):
            broken.append(f"{path}#{fragment}")
    assert broken == []
