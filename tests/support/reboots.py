"""Makes the files of a node that is down look as they would after a reboot of its host."""

import json
from pathlib import Path


def reboot(folder: Path) -> None:
    """The notes of whole AOFs in this folder that hold only during a boot are now those of an earlier one."""
    for path in folder.rglob("*.whole"):
        note = json.loads(path.read_text())
        path.write_text(json.dumps(note | {"boot": note["boot"] and "earlier"}))
