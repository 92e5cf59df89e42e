"""The product describes itself as it is. Only the readers of files and the one refusal name a release."""

import re
from pathlib import Path

import shardkv
from tests.released.released import RELEASES
from tests.repository.sources import ROOT, project_files

PRODUCT = ("shardkv", "nodes", "cli", "examples")
#: A release by its number or its commit. Numbers inside an IP address, and such a number of seconds, are none.
RELEASE = re.compile(
    r"(?<![\w.])0\.[1-9]\d*\.\d+(?!\.?\d)|\b(?:[Vv]ersions?|[Rr]eleases?|shardkv)(?: before)? 0\.[1-9]|"
    + "|".join(release.commit[:7] for release in RELEASES)
)
THE_REFUSAL = "shardkv/releases.py"
READERS_OF_FILES = {
    "cli/shardkv_cli/files/backup_manifest.py",
    "cli/shardkv_cli/files/snapshot_contents.py",
    "cli/shardkv_cli/launcher/node_files.py",
    "cli/shardkv_cli/live/imported_keys.py",
    "cli/shardkv_cli/live/marks.py",
    "cli/shardkv_cli/live/position.py",
    "nodes/shardkv_node/disk/shared_config_file.py",
    "shardkv/cluster/migration/slot_state.py",
    "shardkv/cluster/topology/nodesconf.py",
    "shardkv/cluster/topology/view.py",
    "shardkv/engine/cluster/transactions/record.py",
    "shardkv/persist/aof/marks.py",
    "shardkv/types/json/deleting.py",
    "shardkv/types/json/scalars.py",
}
#: Versions that name no past release.
OTHER_VERSIONS = re.compile(rf'__version__ = "{shardkv.__version__}"|lua-cmsgpack [\d.]+')


def names_a_release(path: Path) -> bool:
    return bool(RELEASE.search(OTHER_VERSIONS.sub("", (ROOT / path).read_text(errors="replace"))))


def test_only_readers_of_files_and_the_refusal_name_a_release() -> None:
    naming = {str(path) for path in project_files() if path.parts[0] in PRODUCT and names_a_release(path)}
    assert sorted(naming - READERS_OF_FILES) == [THE_REFUSAL]


def test_the_pattern_finds_releases_and_no_other_numbers() -> None:
    assert all(map(RELEASE.search, ("before 0.9.0.", "shardkv 0.6 or later", "Versions before 0.12", "(9e05262b)")))
    assert not any(map(RELEASE.search, ("10.0.1.1", "0.1.2.3", "0.5 seconds", "Redis 8.10.0", "0.0.0.0")))


def test_the_changelog_has_this_version_and_every_release_with_its_commit() -> None:
    text = (ROOT / "CHANGELOG.md").read_text()
    versions = [shardkv.__version__, *(release.version for release in reversed(RELEASES))]
    assert re.findall(r"^## ([\d.]+)", text, re.MULTILINE) == list(dict.fromkeys(versions))
    assert [release.commit for release in RELEASES if release.commit[:7] not in text] == []
