"""``make containers``: builds the image, and tests it, compose.yaml, the unit and the manifest with the real tools.

    python -m tests.containers [--folder FOLDER [--no-build]] [arguments for pytest]

The program runs itself three times: outside the sandbox, inside it with the machine's network to build, and inside it
without a network to test. It needs root and Debian, and has been run only with cgroups of version 1. ``--folder`` keeps
the images for the next run. Each test module here covers the image, compose.yaml, the units or the manifest.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from . import sandbox
from .building import build_all
from .tools import FOLDER_VARIABLE, ROOT, run, work_folder

#: The programs that a run needs, with their Debian packages.
PROGRAMS: Final = {
    **{name: name for name in ("mmdebstrap", "buildah", "podman", "runc", "iptables", "catatonit")},
    "/usr/lib/podman/netavark": "netavark",
    "/usr/lib/podman/aardvark-dns": "aardvark-dns",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.containers", description=__doc__, allow_abbrev=False)
    parser.add_argument("--folder", type=Path, help="keep the images and the host here, for the next run")
    parser.add_argument("--no-build", action="store_true", help="test what the last run has built in the folder")
    parser.add_argument("--stage", choices=("build", "test"), help=argparse.SUPPRESS)
    arguments, for_pytest = parser.parse_known_args()
    again = [sys.executable, "-m", "tests.containers", *sys.argv[1:], "--stage"]
    if arguments.stage == "build":
        sandbox.confine_files(work_folder())
        if not arguments.no_build:
            build_all()
        return subprocess.call(["unshare", "--net", "--mount", *again, "test"])
    if arguments.stage == "test":
        sandbox.confine_network()
        options = ["-v", "-rP", "--durations=0", f"--basetemp={work_folder()}/scratch/tests"]
        return subprocess.call([sys.executable, "-m", "pytest", *options, "tests/containers", *for_pytest], cwd=ROOT)
    if os.geteuid():
        sys.exit("make containers needs root")
    if missing := [package for program, package in PROGRAMS.items() if shutil.which(program) is None]:
        sys.exit(f"make containers needs more programs: apt-get install --no-install-recommends {' '.join(missing)}")
    return _in_sandbox([*again, "build"], arguments.folder)


def _in_sandbox(command: list[str], kept: Path | None) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the sandbox is removed as well
    folder = Path(tempfile.mkdtemp(prefix="shardkv-containers-", dir="/var/tmp")) if kept is None else kept.absolute()
    (folder / "scratch").mkdir(parents=True)
    try:
        with sandbox.own_cgroups(f"shardkv-containers-{os.getpid()}") as in_cgroups:
            words = [*in_cgroups, *sandbox.UNSHARE, *sandbox.INIT, *command]
            return subprocess.call(words, env=os.environ | {FOLDER_VARIABLE: str(folder)})
    finally:
        run("rm", "-rf", "--one-file-system", folder if kept is None else folder / "scratch")


if __name__ == "__main__":
    sys.exit(main())
