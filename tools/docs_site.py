"""An MkDocs hook that gives the documentation site the same layout as the repository.

MkDocs normally reads only `docs/`. Our pages also link to the README, the protocol specification
and the examples. With the repository's layout, each relative link works both on the site and in a
checkout.
"""

from __future__ import annotations

import re
import textwrap
from pathlib import Path
from typing import Final

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

#: The pages of the site and the files that they link to, relative to the repository root.
PATTERNS: Final = (
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "SECURITY.md",
    "LICENSE",
    "bench/README.md",
    "docs/**/*",
    "examples/**/*",
    "packaging/systemd/*",
    "wire/**/*",
)
_TABS: Final = re.compile(r"^<!-- tabs -->\n(.*?)^<!-- end of tabs -->$", re.M | re.S)
_TAB_LABEL: Final = re.compile(r"^    \*\*([^*\n]+)\*\*$", re.M)


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Return the theme's files together with the repository files that match `PATTERNS`."""
    root = Path(config.docs_dir).parent
    theme = [file for file in files if file.src_dir != config.docs_dir]
    ours = [
        File(str(path.relative_to(root)), str(root), config.site_dir, config.use_directory_urls)
        for pattern in PATTERNS
        for path in sorted(root.glob(pattern))
        if path.is_file() and "__pycache__" not in path.parts
    ]
    return Files(theme + ours)


def on_page_markdown(markdown: str, **_context: object) -> str:
    """Turn the text between `<!-- tabs -->` and `<!-- end of tabs -->` into tabs.

    Each bold line starts a tab. The theme's own syntax indents the code blocks, which would hide
    them from other Markdown viewers and from the tests that run them.
    """
    return _TABS.sub(
        lambda tabs: _TAB_LABEL.sub(r'=== "\1"', textwrap.indent(tabs[1], "    ")), markdown
    )
