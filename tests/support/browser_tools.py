"""``python -m tests.support.browser_tools`` installs a browser for the page tests.

If the system has no Chromium, Debian's package and its missing dependencies are unpacked into the virtual environment.
If that fails, the tests that need a browser are skipped.
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Final

from .debian_packages import Apt, Failed, has_apt, run

HOME: Final = Path(sys.prefix) / "chromium"
NAMES: Final = ("chromium", "chromium-browser", "google-chrome", "google-chrome-stable", "chrome")

_WRAPPER: Final = """#!/bin/sh
home=${{0%/*}}
export FONTCONFIG_FILE=$home/fonts.conf
LD_LIBRARY_PATH={libraries} exec "$home/usr/lib/chromium/chromium" "$@"
"""
_FONTS: Final = """<?xml version="1.0"?>
<fontconfig>
<include ignore_missing="yes">/etc/fonts/fonts.conf</include>
<dir>{home}/usr/share/fonts</dir>
<cachedir>{home}/cache</cachedir>
</fontconfig>
"""


def chromium() -> str | None:
    """The program, if there is one: at SHARDKV_CHROMIUM, on the PATH, or in the virtual environment."""
    ours = HOME / "chromium"
    found = [os.environ.get("SHARDKV_CHROMIUM"), *map(shutil.which, NAMES), str(ours) if ours.exists() else None]
    return next(filter(None, found), None)


def provide() -> None:
    """Download one if there is none. Raises Failed."""
    if chromium() is not None:
        return
    if not has_apt():
        raise Failed("install Chromium with the system's package manager")
    with tempfile.TemporaryDirectory(prefix="chromium-", dir=sys.prefix) as folder:
        home = Path(folder) / "home"
        for package in Apt(Path(folder) / "apt", beside=True).download("chromium"):
            run("dpkg-deb", "--extract", str(package), str(home))
        libraries = sorted({path.parent.relative_to(home) for path in home.glob("usr/lib/**/*.so*")})
        (home / "fonts.conf").write_text(_FONTS.format(home=HOME))
        wrapper = home / "chromium"
        wrapper.write_text(_WRAPPER.format(libraries=":".join(f"$home/{path}" for path in libraries)))
        wrapper.chmod(0o755)
        run(str(wrapper), "--version")
        home.rename(HOME)


if __name__ == "__main__":
    try:
        provide()
    except Failed as reason:
        print(f"there is no Chromium, and tests that need one are skipped: {reason}", file=sys.stderr)
