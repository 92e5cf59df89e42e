"""Hooks for MkDocs, with which the site shows the manual as the repository's host does.

The manual links to examples and source files outside docs/, so the site gets a page for each.
"""

import posixpath
import re
from pathlib import Path
from typing import Final

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

_ROOT: Final = Path(__file__).parent.parent
#: This file becomes an ordinary page.
_CHANGELOG: Final = "CHANGELOG.md"
_OUTSIDE_LINK: Final = re.compile(r"\]\(\.\./([^)#]+)(?:#[^)]*)?\)")
_TABLE_ROW: Final = re.compile(r"^\|.*", re.MULTILINE)
_CODE_SPAN: Final = re.compile(r"(`+).+?\1")
_DIAGRAM: Final = re.compile(r'<pre class="mermaid">.*?</pre>', re.DOTALL)


def _page_for(path: str) -> str:
    return path if path == _CHANGELOG else posixpath.join("source", f"{path}.md")


def _shown(path: str) -> str:
    """The text of a file, or of all files in a folder, as a page that the search leaves out."""
    place = _ROOT / path
    if path == _CHANGELOG:
        return place.read_text().replace("](docs/", "](")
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
    markdown = _TABLE_ROW.sub(_with_plain_pipes, markdown)
    return _OUTSIDE_LINK.sub(lambda link: f"]({_page_for(link[1])})", markdown)


def _with_plain_pipes(row: re.Match[str]) -> str:
    """GitHub needs a backslash before a pipe in a table, also in a code span. MkDocs would print it there."""
    return _CODE_SPAN.sub(lambda span: span[0].replace("\\|", "|"), row[0])


def on_page_content(html: str, page: object, config: MkDocsConfig, files: Files) -> str:
    """Give each diagram a frame in which it can be scrolled (site.css)."""
    return _DIAGRAM.sub(r'<div class="diagram">\g<0></div>', html)
