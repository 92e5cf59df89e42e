"""A container tool for tests: Docker where its daemon answers, else Podman with a storage of its own.

Where no registry can be reached, root may make the base image with debootstrap (Debian packages: debootstrap, buildah,
podman, runc). Everything is removed afterwards.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from types import TracebackType
from typing import Final, Self

#: What the base needs beside a bare Debian.
PACKAGES: Final = ("python3", "python3-venv", "python3-dev", "gcc", "libc6-dev", "ca-certificates")
CERTIFICATES: Final = Path("/etc/ssl/certs/ca-certificates.crt")


def run(words: list[str], **more: str) -> str:
    """Run a program and return its output. Raises AssertionError with the end of the output if it fails."""
    done = subprocess.run(
        words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env={**os.environ, **more}, check=False
    )
    assert done.returncode == 0, f"{' '.join(words)}: {done.stdout[-3000:]}"
    return done.stdout


class Engine:
    """Docker with its default settings."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self("image", "rm", "-f", "shardkv-test")

    def __call__(self, *words: str) -> str:
        return run(["docker", *words])

    def build(self, context: Path, recipe: Path, tag: str) -> None:
        """Build an image."""
        self("build", "-f", str(recipe), "-t", tag, str(context))


class PodmanEngine(Engine):
    """Podman and Buildah as root, without a daemon, a registry or cgroups of version 2."""

    def __init__(self) -> None:
        self._folder = Path(tempfile.mkdtemp(prefix="shardkv-containers-"))
        self._storage = ["--storage-driver", "vfs", "--root", str(self._folder / "root")]
        self._storage += ["--runroot", str(self._folder / "run")]
        # The usual limits are above those of some machines.
        limits = 'default_ulimits = ["nofile=20000:20000", "nproc=20000:20000"]'
        self._settings = self._folder / "containers.conf"
        self._settings.write_text(f"[containers]\n{limits}\n")

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self("rm", "-f", "-a")
        with Path("/proc/self/mountinfo").open() as mounts:
            inside = [line.split()[4] for line in mounts if line.split()[4].startswith(str(self._folder))]
        for place in reversed(inside):
            run(["umount", place])
        run(["rm", "-rf", "--one-file-system", str(self._folder)])

    def __call__(self, *words: str) -> str:
        how = ["--runtime", "runc", "--cgroup-manager", "cgroupfs"]
        return run(["podman", *self._storage, *how, *words], CONTAINERS_CONF=str(self._settings))

    def build(self, context: Path, recipe: Path, tag: str) -> None:
        base = self._folder / "base"
        run(["debootstrap", "--variant=minbase", "--include", ",".join(PACKAGES), "bookworm", str(base)])
        shutil.copyfile(CERTIFICATES, base / CERTIFICATES.relative_to("/"))  # a mirror may have its own authority
        (base / "etc/pip.conf").write_text(f"[global]\ncert = {CERTIFICATES}\n")
        packed = self._folder / "base.tar"
        run(["tar", "-C", str(base), "-cf", str(packed), "."])
        self("import", str(packed), "base:12")
        words = ["--isolation", "chroot", "--format", "docker", "--build-arg", "BASE=localhost/base:12"]
        run(["buildah", *self._storage, "bud", *words, "-f", str(recipe), "-t", tag, str(context)])


def engine() -> Engine | str:
    """The available container engine, or the reason why there is none."""
    if shutil.which("docker") and not subprocess.run(["docker", "info"], capture_output=True, check=False).returncode:
        return Engine()
    missing = [tool for tool in ("podman", "buildah", "runc", "debootstrap") if shutil.which(tool) is None]
    if missing:
        return f"needs Docker, or {', '.join(missing)}"
    return PodmanEngine() if os.geteuid() == 0 else "needs Docker, or root for Podman"
