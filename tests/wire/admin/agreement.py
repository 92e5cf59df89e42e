"""Whether the nodes of a cluster agree."""

import subprocess


def agree(place: str) -> bool:
    """Whether check finds nothing to complain of."""
    done = subprocess.run(["redis-cli", "--cluster", "check", place], capture_output=True, text=True, check=False)
    return done.returncode == 0 and "[OK] All 16384 slots covered." in done.stdout
