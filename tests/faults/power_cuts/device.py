"""A block device with a volatile write cache: a loop device on a FUSE file, which a child process serves."""

import ctypes
import errno
import mmap
import multiprocessing
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

SECTOR = 512
SIZE = 320 << 20  # XFS needs 300 MB.
MKFS = {"ext4": ["-q", "-b", "4096", "-E", "nodiscard"], "xfs": ["-q", "-K"], "btrfs": ["-q", "-K"]}

# From linux/fuse.h.
FORGET, GETATTR, SETATTR, OPEN, READ, WRITE, FSYNC, INIT, INTERRUPT, BATCH_FORGET = 2, 3, 4, 14, 15, 16, 20, 26, 36, 42
REQUEST, REPLY, IO = struct.Struct("<IIQ24x"), struct.Struct("<IiQ"), struct.Struct("<8xQI20x")
BIG_WRITES, MAX_PAGES, DIRECT_IO = 1 << 5, 1 << 22, 1
FIXED_REPLIES = {
    INIT: struct.pack("<4I2H2IH34x", 7, 31, 0, BIG_WRITES | MAX_PAGES, 16, 12, 1 << 20, 1, 256),
    OPEN: struct.pack("<QII", 0, DIRECT_IO, 0),
    **dict.fromkeys((GETATTR, SETATTR), struct.pack("<Q8x2Q44x2I12xI4x", 9999, 1, SIZE, 0o100600, 1, 4096)),
}


def why_not(file_system: str) -> str:
    """What this machine lacks for such a device; empty if nothing."""
    if not all(os.access(path, os.W_OK) for path in ("/dev/fuse", "/dev/loop-control")):
        return "needs root, /dev/fuse and loop devices"
    if missing := [name for name in (f"mkfs.{file_system}", "unshare") if not shutil.which(name)]:
        return f"needs {missing[0]}"
    return "needs the right to mount" if subprocess.run(["unshare", "-m", "true"], check=False).returncode else ""


class Volume:
    """A file system that outlives its power cuts. The process must have a mount namespace of its own."""

    def __init__(self, home: Path, file_system: str) -> None:
        self.path, self._file, image = home / "volume", home / "device", ctypes.CDLL(None).memfd_create(b"image", 0)
        self.path.mkdir()
        self._file.touch()
        os.ftruncate(image, SIZE)
        words = [f"mkfs.{file_system}", *MKFS[file_system], f"/proc/self/fd/{image}"]
        subprocess.run(words, check=True, pass_fds=[image], stdout=subprocess.DEVNULL)
        self._image = mmap.mmap(image, SIZE)
        self._countdown = multiprocessing.RawValue("i")  #: operations until the cut; 0 before it is set, -1 after it

    @property
    def has_power(self) -> bool:
        """Whether the device still takes writes."""
        return self._countdown.value >= 0

    def cut_power_at(self, operation: int) -> None:
        """Let the power fail at this write or flush from now on."""
        self._countdown.value = operation

    @contextmanager
    def mounted(self, seed: str) -> Iterator[None]:
        """Switch the power on. The seed decides what the cut leaves."""
        self._countdown.value = 0
        fuse = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={fuse},rootmode=100000,user_id=0,group_id=0,allow_other".encode()
        assert not ctypes.CDLL(None).mount(b"device", os.fsencode(self._file), b"fuse", 0, options)
        server = multiprocessing.get_context("fork").Process(target=self._serve, args=(fuse, Random(seed)), daemon=True)
        server.start()
        os.close(fuse)
        try:
            subprocess.run(["mount", "-o", "loop", self._file, self.path], check=True)
            try:
                yield
            finally:
                subprocess.run(["umount", "--lazy", self.path], check=True)
        finally:
            subprocess.run(["umount", "--lazy", self._file], check=True)
            server.join(60)  # It ends when the last process has closed its files.
            assert server.exitcode == 0

    def _serve(self, fuse: int, rng: Random) -> None:
        cached: list[tuple[int, bytes, bytes]] = []  #: the offset, the former bytes and the new ones
        while True:
            try:
                request = os.read(fuse, (1 << 20) + 8192)
            except OSError:
                return
            _, operation, number = REQUEST.unpack_from(request)
            if operation not in (FORGET, BATCH_FORGET, INTERRUPT):
                error, reply = self._answer(operation, request[REQUEST.size :], cached, rng)
                with suppress(FileNotFoundError):  # The unmount has ended the request.
                    os.writev(fuse, [REPLY.pack(REPLY.size + len(reply), -error, number), reply])

    def _answer(self, operation: int, body: bytes, cached: list, rng: Random) -> tuple[int, bytes]:
        if operation not in (READ, WRITE, FSYNC):
            return (0, FIXED_REPLIES[operation]) if operation in FIXED_REPLIES else (errno.ENOSYS, b"")
        offset, size = IO.unpack_from(body) if operation != FSYNC else (0, 0)
        if operation == READ:
            return 0, self._image[offset : offset + size]
        if self.has_power and operation == WRITE:
            cached.append((offset, self._image[offset : offset + size], body[IO.size :]))
            self._image[offset : offset + size] = body[IO.size :]
        if self._countdown.value == 1:
            self._lose(cached, rng)
        if self._countdown.value > 0:
            self._countdown.value = self._countdown.value - 1 or -1
        if not self.has_power:
            return errno.EIO, b""
        if operation == FSYNC:
            cached.clear()
        return 0, struct.pack("<I4x", size) if operation == WRITE else b""

    def _lose(self, cached: list[tuple[int, bytes, bytes]], rng: Random) -> None:
        """Keep some of the cached writes, in any order, and of those perhaps only some sectors."""
        for offset, former, _ in reversed(cached):
            self._image[offset : offset + len(former)] = former
        for offset, _, data in rng.sample(cached, rng.randint(0, len(cached))):
            share = rng.choice((1.0, 1.0, 0.9, 0.5))
            for at in range(0, len(data), SECTOR):
                if rng.random() < share:
                    self._image[offset + at : offset + at + SECTOR] = data[at : at + SECTOR]
