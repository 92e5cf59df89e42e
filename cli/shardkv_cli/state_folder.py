"""Where a command keeps what its next run needs."""

import os
from pathlib import Path


def state_folder() -> Path:
    """It may not exist yet. Raises RuntimeError for a user without a home directory, as in some containers."""
    return Path(os.environ.get("XDG_STATE_HOME") or "~/.local/state", "shardkv").expanduser()
