"""Builds what the tests run: the images, a host for systemd, and the programs of Kubernetes and Compose.

No registry is used. The base image is Debian with conda-forge's Python 3.14, made to resemble ``python:3.14-slim``: it
has no compiler and no bytecode.
"""

import re
import shutil
import sys
from pathlib import Path
from typing import Final

from tests.support import conda_packages
from tests.support.manual import blocks

from .tools import EXAMPLES, PLAIN_ENVIRONMENT, PYTHON, PYTHON_HOME, ROOT, attempt, run, work_folder

BASE: Final = f"localhost/base:{PYTHON}"
IMAGE: Final = "localhost/shardkv:latest"
SLIM_IMAGE: Final = "localhost/shardkv:slim"
KUBERNETES: Final = ("etcd", "kubernetes-server=1.34.3", "kubernetes-client=1.34.3")
COMPOSE: Final = "podman-compose==1.5.0"

_RELEASE: Final = "trixie"
_PACKAGES: Final = "ca-certificates,netbase,tzdata"
_CERTIFICATES: Final = Path("/etc/ssl/certs/ca-certificates.crt")
_SOURCES: Final = ("pyproject.toml", "hatch_build.py", "README.md", "LICENSE", "shardkv", "nodes", "cli", "examples")
_HOUR: Final = 3600


def build_all() -> None:
    """Bring everything up to date. A folder that is kept between runs saves most of the work."""
    for step in (_debian, _base_image, _images, _host, _programs):
        print(step.__doc__, flush=True)
        step()


def _debian() -> None:
    """Installing Debian and Python into a folder."""
    debian, new = work_folder() / "debian", work_folder() / "scratch/debian"
    if not debian.exists():
        run("mmdebstrap", "--mode=root", "--variant=minbase", f"--include={_PACKAGES}", _RELEASE, new, timeout=_HOUR)
        run("cp", "-a", conda_packages.install(f"python={PYTHON}"), new / PYTHON_HOME)
        new.rename(debian)
    shutil.copyfile(_CERTIFICATES, debian / _CERTIFICATES.relative_to("/"))  # a mirror may have its own authority
    (debian / "etc/pip.conf").write_text(f"[global]\ncert = {_CERTIFICATES}\n")
    (debian / "etc/apt/apt.conf.d/no-cache").write_text(
        'Dir::Cache::pkgcache "";\nDir::Cache::srcpkgcache "";\n'
        'DPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb"; };\n'
    )


def _base_image() -> None:
    """Making the base image."""
    if attempt("buildah", "inspect", "--type", "image", BASE).returncode == 0:
        return
    container = run("buildah", "from", "scratch")
    root = Path(run("buildah", "mount", container))
    run("cp", "-a", f"{work_folder()}/debian/.", root)
    run("find", root / PYTHON_HOME, "-name", "*.pyc", "-delete")
    run("buildah", "config", "--env", PLAIN_ENVIRONMENT[-1], container)
    run("buildah", "commit", "--format", "docker", "--rm", container, BASE, timeout=_HOUR)


def _images() -> None:
    """Building both targets of the Dockerfile."""
    build = ("buildah", "bud", "--isolation", "chroot", "--layers", "--format", "docker", "--pull-never")
    recipe = ("--build-arg", f"BASE={BASE}", "-f", EXAMPLES / "containers/Dockerfile")
    run(*build, *recipe, "-t", IMAGE, ROOT, timeout=_HOUR)
    run(*build, *recipe, "--target", "slim", "-t", SLIM_IMAGE, ROOT, timeout=_HOUR)


def installation_commands() -> tuple[str, str]:
    """The manual's commands for systemd: the one that needs the network, and the others."""
    first, *others = blocks("docs/deploying.md", "text", "## Starting the nodes")[0].splitlines()[:3]
    [build] = re.findall(r"`(pip wheel .*?)`", (ROOT / "docs/deploying.md").read_text())
    return f"python3 -m venv build/venv && build/venv/bin/{build} && {first}", "\n".join(
        [*others, blocks("docs/containers.md", "text", "## systemd")[0]]
    )


def _host() -> None:
    """Installing systemd and shardkv on a host."""
    host, new = work_folder() / "host", work_folder() / "scratch/host"
    if not host.exists():
        run("cp", "-a", work_folder() / "debian", new)
        _run_in(new, "apt-get update && apt-get install -y --no-install-recommends systemd systemd-sysv dbus")
        (new / "etc/machine-id").write_text("")
        new.rename(host)
    source = host / "source"
    shutil.rmtree(source, ignore_errors=True)
    source.mkdir()
    run("cp", "-a", *(ROOT / name for name in _SOURCES), source)
    run("find", source, "-name", "*.so", "-delete")
    # The host has the image's Python, so it can use the modules that were compiled for the image.
    compiled = min((work_folder() / "tmp").glob("buildah-cache*/**/extensions"))
    shutil.copytree(compiled, source / "build/extensions")
    _run_in(host, f"cd /source && export SHARDKV_COMPILED=1 && {installation_commands()[0]}")


def _run_in(root: Path, command: str) -> None:
    for file in ("etc/resolv.conf", "etc/hosts"):
        shutil.copyfile(Path("/", file), root / file)
    run("unshare", f"--root={root}", "--mount-proc", *PLAIN_ENVIRONMENT, "sh", "-ec", command, timeout=_HOUR)


def _programs() -> None:
    """Installing Kubernetes and podman-compose."""
    for package in KUBERNETES:
        conda_packages.install(package)
    compose = work_folder() / "compose"
    if not (compose / "bin/podman-compose").exists():
        run(sys.executable, "-m", "venv", compose)
        run(compose / "bin/pip", "install", COMPOSE)
