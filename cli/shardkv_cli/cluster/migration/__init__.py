"""Slot migration: ``mover`` moves slots with ``atomic`` or ``by_key``."""
