"""Unpacks tar files on every supported Python."""

from __future__ import annotations

import os
import tarfile
from pathlib import Path


def extract_all(archive: tarfile.TarFile, folder: Path) -> None:
    """The files belong to this user, even if that is root. Python can refuse unsafe members only since 3.11.4, and
    Debian 12 has 3.11.2."""
    members = archive.getmembers()
    for member in members:
        member.uid, member.gid, member.uname, member.gname = os.geteuid(), os.getegid(), "", ""
    guard = {"filter": "data"} if hasattr(tarfile, "data_filter") else {}
    archive.extractall(folder, members, **guard)
