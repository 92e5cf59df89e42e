"""Time series: the TS.* commands of Redis. The manual is docs/timeseries.md."""

from . import adding, following, joining, managing, multi, reading
from .declaration import module

__all__ = ["adding", "following", "joining", "managing", "module", "multi", "reading"]
