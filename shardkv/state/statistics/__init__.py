"""Counters and logs for INFO, SLOWLOG, LATENCY, HOTKEYS and CLUSTER SLOT-STATS."""
