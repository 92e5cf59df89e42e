"""Downloads Debian packages into a directory, without root and without changing the system."""

import shutil
import subprocess
from pathlib import Path
from typing import Final

KEYRINGS: Final = ("/usr/share/keyrings/debian-archive-keyring.gpg", "/usr/share/keyrings/debian-archive-keyring.pgp")


def has_apt() -> bool:
    """Whether packages can be downloaded and unpacked here."""
    return all(map(shutil.which, ("apt-get", "dpkg-deb")))


class Failed(Exception):
    """A download or installation failed; the message has the tool's output."""


class Apt:
    """apt with lists and a cache of its own in a folder, and perhaps other sources than the system's. ``beside``: what
    the system has installed is not downloaded again. ``architecture``: Debian's name of another one."""

    def __init__(self, place: Path, sources: str = "", *, beside: bool = False, architecture: str = "") -> None:
        for folder in ("lists/partial", "cache/archives/partial"):
            (place / folder).mkdir(parents=True)
        options = {
            "Dir::State::lists": place / "lists",
            "Dir::Cache": place / "cache",
            "APT::Install-Recommends": "0",
            "APT::Sandbox::User": "root",  # the folder may be closed to apt's own user
            "Debug::NoLocking": "1",
        }
        if not beside:
            (place / "status").touch()  # as if nothing were installed: every library is wanted
            options["Dir::State::status"] = place / "status"
        if architecture:
            options |= {"APT::Architecture": architecture, "APT::Architectures": architecture}
        if sources:
            (place / "sources.list").write_text(sources)
            options |= {"Dir::Etc::sourcelist": place / "sources.list", "Dir::Etc::sourceparts": "/dev/null"}
        self._words = ["apt-get", "-qq", *(f"-o{name}={value}" for name, value in options.items())]
        self._archives = place / "cache" / "archives"
        # An unrelated repository may be broken. Missing packages are detected later.
        self._complaint = _complaint_of(*self._words, "update")

    def debian(self, release: str, kind: str = "deb") -> str:
        """The apt sources for a Debian release, on this machine's mirrors. ``deb-src`` is the kind for source code."""
        told = run(
            *self._words, "indextargets", "--format", "$(SITE) $(CODENAME)", "Created-By: Packages", "Origin: Debian"
        )
        keyring = next((f"[signed-by={path}] " for path in KEYRINGS if Path(path).exists()), "")
        # A codename with a dash is that of updates.
        sites = {line.split()[0]: None for line in told.splitlines() if "-" not in line.split()[1]}
        if not sites:
            raise Failed("this is not Debian")
        return "".join(f"{kind} {keyring}{site} {release} main\n" for site in sites)

    def download(self, *packages: str) -> list[Path]:
        """The packages and all that they depend on."""
        try:
            run(*self._words, "--yes", "--download-only", "install", *packages)
        except Failed as failure:
            raise Failed(f"{self._complaint}\n{failure}".strip()) from failure
        return sorted(self._archives.glob("*.deb"))

    def download_source(self, package: str) -> Path:
        """The archive of a package's source code as its authors released it."""
        run(*self._words, "--download-only", "source", package, cwd=self._archives)
        return next(path for path in self._archives.glob("*.orig.tar.*") if path.suffix != ".asc")


def run(*words: str, cwd: Path | None = None) -> str:
    """Run a program and return its output. Raises Failed."""
    done = subprocess.run(words, capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL, cwd=cwd)
    if done.returncode:
        raise Failed(f"{words[0]}: {(done.stderr or done.stdout).strip()}")
    return done.stdout


def _complaint_of(*words: str) -> str:
    try:
        run(*words)
    except Failed as failure:
        return str(failure)
    return ""
