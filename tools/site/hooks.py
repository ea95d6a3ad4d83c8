"""Builds the site from the repository's own pages, which stay where GitHub shows them."""

import logging
import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page
from mkdocs.utils import get_relative_url

ROOT = Path(__file__).resolve().parents[2]
SCRIPTS = ROOT / "bin/site-tools"  # build.sh downloads them into vendor/ there
LINK = re.compile(r"\]\(([^):#\s]+)[^):]*\)")
CODE = re.compile(r"<(pre|code)\b.*?</\1>", re.DOTALL)
# Markdown that is left in a page's HTML, because GitHub accepts more than Python-Markdown does.
UNRENDERED = re.compile(r".*(\| --- |```|\]\(|\*\*).*|^ *(-|\d\.) .*", re.MULTILINE)
# The search lists these pages after the guides. They are long, so they mention almost everything.
LOOKED_UP = ("CHANGELOG", "CONTRIBUTING", "test/", "docs/internals/", "docs/admin-api", "docs/kafka-differences")
# The search matches a word such as "a" with each title that begins so. An operator's task must win such a tie.
TASKS = "docs/operations.md"

log = logging.getLogger("mkdocs.hooks")


def linked_files() -> list[str]:
    """Returns the pages in docs/, the README, and every file to which their links lead."""
    found = ["README.md", *(p.relative_to(ROOT).as_posix() for p in ROOT.glob("docs/**/*.md"))]
    for path in found:  # grows meanwhile
        text = (ROOT / path).read_text(encoding="utf-8") if path.endswith(".md") else ""
        for link in LINK.findall(text):
            target = posixpath.normpath(posixpath.join(posixpath.dirname(path), link))
            # MkDocs reports the links that lead nowhere.
            if target not in found and not target.startswith(("..", "/")) and (ROOT / target).is_file():
                found.append(target)
    return found


def on_files(files: Files, config: MkDocsConfig) -> Files:
    for path in linked_files():
        # A browser shows a source file as text, where it would otherwise download it.
        as_text = None if path.endswith((".md", ".png")) else path + ".txt"
        files.append(File(path, str(ROOT), config.site_dir, False, dest_uri=as_text))
    for script in SCRIPTS.glob("vendor/**/*"):
        if script.is_file():
            path = script.relative_to(SCRIPTS).as_posix()
            files.append(File(path, str(SCRIPTS), config.site_dir, False))
    return files


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    if page.file.src_uri.startswith(LOOKED_UP):
        page.meta["search"] = {"boost": 0.1}
    elif page.file.src_uri == TASKS:
        page.meta["search"] = {"boost": 1.1}
    return markdown


def on_page_content(html: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    if left := UNRENDERED.search(CODE.sub("CODE", html)):
        log.warning(
            "%s has Markdown that was not rendered: %r. Put a blank line before a list or a table.",
            page.file.src_uri,
            left[0],
        )
    if 'class="mermaid"' in html:  # the theme would load this script from the internet
        url = get_relative_url("vendor/mermaid/dist/mermaid.min.js", page.url)
        html += f'<script src="{url}"></script>'
    return html
