"""Slot migration: ``plan`` chooses the slots, and ``mover`` moves them with ``atomic`` or ``by_key``."""
