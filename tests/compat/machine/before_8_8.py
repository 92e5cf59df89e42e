"""What Redis changed from 8.4 to 8.8: older versions and Valkey differ from shardkv here."""

from __future__ import annotations

from typing import Final

from .cases import Difference
from .consumers import new_fields_apart

BEFORE_8_8: Final = (
    Difference("fields of XINFO", "idempotent producers came with 8.6, released entries with 8.8", new_fields_apart),
)
