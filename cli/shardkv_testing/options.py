"""Node options as Python keywords: ``maxmemory="10mb"``, ``appendonly=True``, ``save=("900 1", "300 10")``."""

from collections.abc import Iterable, Mapping


def node_options(options: Mapping[str, object]) -> dict[str, object]:
    """The options under a node's names. ``modules`` and ``loadmodule`` both take one name or several."""
    named = {name.replace("_", "-"): value for name, value in options.items()}
    modules: list[object] = []
    for spelling in ("loadmodule", "modules"):
        given = named.pop(spelling, None) or ()
        modules += given if isinstance(given, Iterable) and not isinstance(given, str) else [given]
    if modules:
        from shardkv.engine.modules.resolver import anchored  # imports most of the engine

        named["loadmodule"] = list(dict.fromkeys(anchored(str(name)) for name in modules))
    return named


def words_of(options: Mapping[str, object]) -> list[str]:
    """The equivalent command line. True and False are yes and no; several values make several lines."""
    words: list[str] = []
    for name, value in options.items():
        for one in value if isinstance(value, list | tuple) else (value,):
            text = ("no", "yes")[one] if isinstance(one, bool) else str(one)
            words += [f"--{name.replace('_', '-')}", text]
    return words
