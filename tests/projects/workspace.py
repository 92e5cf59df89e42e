"""A folder outside the checkout with the projects' sources, a virtual environment for them, and the logs."""

import subprocess
import sysconfig
import tarfile
import venv
from collections.abc import Sequence
from pathlib import Path

from .suites import Suite


class Workspace:
    """What has been downloaded is kept for the next run."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.python = self.folder / "venv" / "bin" / "python"

    def prepare(self, suites: Sequence[Suite]) -> None:
        """Download the suites and install what they need. Raises CalledProcessError."""
        if not self.python.exists():
            venv.create(self.folder / "venv", with_pip=True)
        link = next(self.folder.glob("venv/lib/*/site-packages")) / "shardkv-checkout.pth"
        link.unlink(missing_ok=True)  # pip is not to count the checkout's packages as installed
        needs = [need for suite in suites for need in (suite.requirement, *suite.needs)]
        self._pip("install", "pytest", "pytest-timeout", "redis", *needs)
        for suite in suites:
            folder = self.folder_of(suite)
            if not any(folder.glob("*.tar.gz")):
                self._pip("download", "--no-deps", "--no-binary", suite.name, "--dest", str(folder), suite.requirement)
        link.write_text(f"import site; site.addsitedir({sysconfig.get_path('purelib')!r})\n")

    def _pip(self, *words: str) -> None:
        subprocess.run([self.python, "-m", "pip", "-qq", "--disable-pip-version-check", *words], check=True)

    def folder_of(self, suite: Suite) -> Path:
        """Where the archive and the logs of a suite are."""
        return self.folder / f"{suite.name}-{suite.version}"

    def unpack(self, suite: Suite, into: Path) -> Path:
        """A fresh copy of a suite's sources in an empty folder."""
        with tarfile.open(next(self.folder_of(suite).glob("*.tar.gz"))) as archive:
            archive.extractall(into)
        return next(into.iterdir())
