"""Keeps keys out of the log, if ``hide-user-data-from-log`` says so."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from . import Config


def redact(config: Config, user_data: str) -> str:
    """Return what the log may show of a key, or of a text that can contain keys or values."""
    return "*redacted*" if config.hide_user_data_from_log else user_data
