"""Types of the compiled conversions between texts and trees."""

from .access import text_of as text_of
from .nodes import Node

def paged(text: bytes) -> Node: ...
