"""The import path that these names had before 0.8.0."""

from .call import call, plain
from .import_keys import Typed, bring, copy_definitions, import_keys, migrate_all, resolve_roles, typed_word

__all__ = [
    "Typed",
    "bring",
    "call",
    "copy_definitions",
    "import_keys",
    "migrate_all",
    "plain",
    "resolve_roles",
    "typed_word",
]
