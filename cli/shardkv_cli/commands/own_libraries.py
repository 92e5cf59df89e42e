"""Saves the function libraries that only a joining node has, before it gets those of the cluster."""

import time
from pathlib import Path
from tempfile import mkdtemp

from shardkv_node.disk.durable_files import sync_folder, write_atomically

from ..client import Client
from ..exits import Failure
from ..live.libraries_and_indexes import LIST_LIBRARIES, libraries_in
from ..render import show
from ..state_folder import state_folder


async def save_own_libraries(node: Client, member: Client) -> None:
    """Write each library that ``member`` lacks to a file, and name their folder. Raises Failure."""
    own, shared = [libraries_in(await each.call(*LIST_LIBRARIES[1]), each.address) for each in (node, member)]
    if codes := [code for _, code in sorted(own - shared)]:
        try:
            folder = _write(codes)
        except (OSError, RuntimeError) as error:
            raise Failure(
                f"{node.address} has function libraries that the cluster lacks, and they cannot be saved: {error}. "
                "Load them into the cluster, or delete them"
            ) from None
        show(f"Warning: {node.address} loses {len(codes)} function library(s). They are saved in {folder}.", err=True)


def _write(codes: list[bytes]) -> Path:
    (home := state_folder()).mkdir(parents=True, exist_ok=True)
    folder = Path(mkdtemp(prefix=time.strftime("functions-%Y-%m-%d-"), dir=home))
    for number, code in enumerate(codes, 1):
        write_atomically(folder / f"{number}.lua", code, 0o600)
    sync_folder(home)
    return folder
