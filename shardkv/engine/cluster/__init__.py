"""Request handling that only cluster nodes need: the proxy, importing keys and deleting slots."""

from ...moved import keep_old_paths

# These modules had other paths before 0.8.0.
keep_old_paths(
    __name__,
    "migration",
    {
        "leaving_slots": "leaving_slots",
        "outgoing_slots": "outgoing_slots",
        "restore_asking": "restore_asking",
        "slot_deletion": "slot_deletion",
    },
)
