"""The programs of Prometheus, and the example rules."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

import pytest

from tests.support import debian_packages

RULES = Path(__file__).parents[3] / "examples/prometheus/alerts.yml"


def prometheus_program(name, tmp_path):
    """The system's, or else that of Debian's package, unpacked into the virtual environment."""
    program = Path(shutil.which(name) or Path(sys.prefix, "prometheus/usr/bin", name))
    if not program.exists():
        if not debian_packages.has_apt():
            pytest.skip(f"{name} is not on the PATH, and this system has no apt to download it")
        for package in debian_packages.Apt(tmp_path, beside=True).download("prometheus"):
            if package.name.startswith(("prometheus_", "promtool_")):
                debian_packages.run("dpkg-deb", "-x", str(package), str(program.parents[2]))
    return program
