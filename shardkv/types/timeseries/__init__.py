"""Time series: the TS.* commands of Redis. The manual is docs/timeseries.md."""

from . import adding, managing, multi, reading
from .declaration import module

__all__ = ["adding", "managing", "module", "multi", "reading"]
