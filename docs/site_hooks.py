"""Hooks for MkDocs. The manual links to examples and source files outside docs/, so the site gets a page for each."""

from __future__ import annotations

import posixpath
import re
from pathlib import Path
from typing import Final

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

_ROOT: Final = Path(__file__).parent.parent
_OUTSIDE_LINK: Final = re.compile(r"\]\(\.\./([^)#]+)(?:#[^)]*)?\)")


def _page_for(path: str) -> str:
    return posixpath.join("source", f"{path}.md")


def _shown(path: str) -> str:
    """The text of a file, or of all files in a folder, as a page that the search leaves out."""
    place = _ROOT / path
    files = sorted(each for each in place.iterdir() if each.is_file()) if place.is_dir() else [place]
    parts = [f"---\nsearch:\n  exclude: true\n---\n# `{path}`\n"]
    for file in files:
        if file != place:
            parts.append(f"## `{file.name}`\n")
        parts.append(f"````{file.suffix[1:]}\n{file.read_text()}````\n")
    return "\n".join(parts)


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the pages of the linked files."""
    linked = {path for page in files.documentation_pages() for path in _OUTSIDE_LINK.findall(page.content_string)}
    for path in sorted(linked):
        files.append(File.generated(config, _page_for(path), content=_shown(path)))
    return files


def on_page_markdown(markdown: str, page: object, config: MkDocsConfig, files: Files) -> str:
    """Let the links lead to those pages."""
    return _OUTSIDE_LINK.sub(lambda link: f"]({_page_for(link[1])})", markdown)
