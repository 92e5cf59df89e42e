"""The module of vector sets."""

from ...module import Module
from .value import VectorSet

# As in Redis 8.2, its commands are in no ACL category.
module = Module("vectorset", version="0.0.1", category="", types=[VectorSet])
