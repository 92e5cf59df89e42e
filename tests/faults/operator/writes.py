"""The writes of clients, and which of them the cluster must keep.

Each acknowledged write must stay if a surviving disk had it when the operator began. The manual states two limits, and
for both only the writes count that all three hosts had:

- Without ``durability quorum``, a replica that takes over can lack the latest writes.
- While a host runs from an older disk, a second failure can lose the writes that this disk lacks.

The same holds after a command that has announced that it loses writes which a surviving disk has.
"""

from contextlib import suppress

from .hosts import NODE_TIMEOUT, Cluster

#: With up to three shards, each shard has one of these.
_TAGS = "abc"


class Writes:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._sent = 0
        self.acknowledged: set[str] = set()
        self.everywhere: set[str] = set()  #: those that all three hosts had before the first trouble
        self.required: set[str] = set()
        self.may_lose_latest = not cluster.quorum

    def write(self) -> set[str]:
        """Offer new keys to each node that runs, and return those that were acknowledged."""
        done = set()
        for host in self._cluster.hosts:
            for port in host.running:
                self._sent += 1
                keys = [f"{{{tag}}}write-{self._sent:05}" for tag in _TAGS]
                with suppress(OSError):
                    replies = host.ask(port, *(("SET", key, key) for key in keys), timeout=NODE_TIMEOUT / 2)
                    done |= {key for key, reply in zip(keys, replies, strict=True) if reply == "OK"}
        self.acknowledged |= done
        return done

    def reach_all_shards(self) -> bool:
        return {key[1] for key in self.write()} == set(_TAGS)

    def are_everywhere(self) -> bool:
        """Whether all disks have all writes so far. If so, these must stay whatever happens."""
        disks = [host.files() for host in self._cluster.hosts]
        if all(key.encode() in disk for disk in disks for key in self.acknowledged):
            self.everywhere = set(self.acknowledged)
        return self.everywhere == self.acknowledged

    def note_surviving_disks(self) -> None:
        files = b"".join(host.files() for host in self._cluster.hosts if not host.is_gone)
        self.required = {key for key in self.acknowledged if key.encode() in files}

    def lost(self) -> set[str]:
        """The writes that had to stay, and that no primary returns."""
        keys = sorted(self.required & self.everywhere if self.may_lose_latest else self.required)
        assert keys, "no write has survived the troubles"
        found = set()
        for host in self._cluster.hosts:
            for port in host.running:
                found |= {reply for reply in host.ask(port, *(("GET", key) for key in keys)) if type(reply) is bytes}
        return {key for key in keys if key.encode() not in found}
