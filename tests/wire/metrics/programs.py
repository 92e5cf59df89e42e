"""Programs that the tests of the metrics port run beside a node."""

import shutil
import sys
from pathlib import Path

import pytest

from tests.support import debian_packages


def debian_program(path, packages, tmp_path):
    """The system's, or else that of these packages of Debian, unpacked into the virtual environment."""
    home, name = Path(sys.prefix, packages[0]), Path(path).name
    program = Path(shutil.which(name) or home / path)
    if not program.exists():
        if not debian_packages.has_apt():
            pytest.skip(f"{name} is not on the PATH, and this system has no apt to download it")
        for package in debian_packages.Apt(tmp_path, beside=True).download(packages[0]):
            if package.name.partition("_")[0] in packages:
                debian_packages.run("dpkg-deb", "-x", str(package), str(home))
    return program
