"""Unpacks tar files on every supported Python."""

from __future__ import annotations

import tarfile
from pathlib import Path


def extract_all(archive: tarfile.TarFile, folder: Path) -> None:
    """Python can refuse unsafe members only since 3.11.4, and Debian 12 has 3.11.2."""
    guard = {"filter": "data"} if hasattr(tarfile, "data_filter") else {}
    archive.extractall(folder, **guard)
