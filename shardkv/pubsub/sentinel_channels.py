"""The channels on which Redis Sentinel tells clients about failovers. Clients believe what they read there."""

from typing import Final

_EVENTS: Final = b"""
    +switch-master +reset-master +sdown -sdown +odown -odown +reboot +tilt -tilt +monitor -monitor +set
    +slave +convert-to-slave +fix-slave-config +role-change -role-change +selected-slave +promoted-slave
    +slave-reconf-sent +slave-reconf-sent-be +slave-reconf-inprog +slave-reconf-done -slave-reconf-sent-timeout
    +sentinel +sentinel-address-switch +sentinel-address-update +sentinel-invalid-addr +config-update-from
    +new-epoch +vote-for-leader +elected-leader +try-failover +failover-end +failover-end-for-timeout
    +failover-state-select-slave +failover-state-send-slaveof-noone +failover-state-wait-promotion
    +failover-state-reconf-slaves -failover-abort-not-elected -failover-abort-no-good-slave
    -failover-abort-slave-timeout
"""
SENTINEL_CHANNELS: Final = frozenset(_EVENTS.split())
