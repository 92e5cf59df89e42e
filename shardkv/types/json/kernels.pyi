"""Types of the compiled kernels."""

from .access import find as find
from .name_index import candidates as candidates
from .name_index import extended as extended
from .nodes import Location, Node
from .scanning import count as count
from .scanning import is_ordinary as is_ordinary
from .scanning import names as names
from .scanning import offset as offset
from .scanning import run_end as run_end
from .scanning import string_end as string_end
from .scanning import values as values

def replace_in_page(node: Node, location: Location, value: bytes) -> Node | None: ...
