"""manual-site.py DIRECTORY   Builds the manual with mdBook into DIRECTORY/html, and checks every link of the result.

The site has the layout of the repository, so the same relative links work in both. docs/README.md lists its chapters.
"""

import html
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[1]
INDEX = ROOT / "docs/README.md"
# Matches code too, so that nothing inside it is taken for a link.
LINK = re.compile(r"```.*?```|`[^`]*`|\]\((?!\w+:)(?P<path>[^)#\s]+)", re.DOTALL)
PLAIN_PAGE = """<!DOCTYPE html>
<html lang="en"><meta charset="utf-8"><meta name="color-scheme" content="light dark">
<title>{name}</title><h1>{name}</h1><pre>{body}</pre></html>
"""


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def contents() -> tuple[str, set[Path]]:
    """mdBook's SUMMARY.md, and the pages in it."""
    summary = "[Quick start](README.md)\n[Contents](docs/README.md)\n"
    pages = {ROOT / "README.md", INDEX}
    for line in INDEX.read_text(encoding="utf-8").splitlines():
        if line.startswith("## "):
            summary += f"\n{line[1:]}\n\n"
        elif entry := re.match(r"( *- \[.*?\])\((.*?)\)", line):
            page = (INDEX.parent / entry[2]).resolve()
            pages.add(page)
            summary += f"{entry[1]}({page.relative_to(ROOT)})\n"
    return summary, pages


class Sources:
    """mdBook's input: the chapters, and the other files of the repository that they link to."""

    def __init__(self, directory: Path, chapters: set[Path]) -> None:
        self.directory, self.chapters = directory, chapters
        command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
        names = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
        self.files = sorted(ROOT / name for name in names if (ROOT / name).is_file())

    def add_chapter(self, page: Path) -> None:
        def rewrite(link: re.Match[str]) -> str:
            if not link["path"]:
                return link[0]
            return "](" + self.link(page.parent, (page.parent / link["path"]).resolve())

        write(self.directory / page.relative_to(ROOT), LINK.sub(rewrite, page.read_text(encoding="utf-8")))

    def link(self, origin: Path, target: Path) -> str:
        """Adds the target to the site, and returns its address relative to the directory `origin`."""
        name = target.relative_to(ROOT)
        if target in self.chapters:
            name = name.with_name("index.html") if name.name == "README.md" else name.with_suffix(".html")
        elif target.suffix in (".png", ".svg"):
            (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(target, self.directory / name)
        elif target.exists():
            page = PLAIN_PAGE.format(name=name, body=self.show(target))
            # mdBook rewrites links with ".md" in them.
            name = name.with_name(name.name.replace(".", "_") + ".html")
            write(self.directory / name, page)
        return os.path.relpath(ROOT / name, origin)

    def show(self, target: Path) -> str:
        """The text of a file, or links to the files of a directory, as HTML."""
        if target.is_file():
            return html.escape(target.read_text(encoding="utf-8", errors="replace"))
        inside = (file for file in self.files if target in file.parents)
        return "\n".join(f'<a href="{self.link(target.parent, one)}">{one.relative_to(target)}</a>' for one in inside)


def broken_links(site: Path) -> list[str]:
    # The links of 404.html are relative to the server's root.
    pages = {page: page.read_text(encoding="utf-8") for page in site.rglob("*.html") if page.name != "404.html"}
    broken = []
    for page, text in pages.items():
        for link in re.findall(r'<(?:a|img)\b[^>]* (?:href|src)="(?!\w+:)([^"]+)"', text):
            url = urlsplit(unquote(link))
            target = (page.parent / url.path).resolve() if url.path else page
            if not target.is_file() or (url.fragment and f'id="{url.fragment}"' not in pages.get(target, "")):
                broken.append(f"{page.relative_to(site)} has a broken link to {link}")
    return broken


def main(directory: Path) -> None:
    summary, chapters = contents()
    sources, site = Sources(directory / "src", chapters), directory / "html"
    shutil.rmtree(sources.directory, ignore_errors=True)
    write(sources.directory / "SUMMARY.md", summary)
    for page in chapters:
        sources.add_chapter(page)
    for name in ("book.toml", "site.css"):
        shutil.copyfile(INDEX.parent / name, directory / name)
    subprocess.run(["mdbook", "build", "--dest-dir", site, directory], check=True)

    unlisted = sorted(set(INDEX.parent.rglob("*.md")) - chapters)
    errors = [f"docs/README.md does not list {page.relative_to(ROOT)}" for page in unlisted] + broken_links(site)
    if errors:
        sys.exit("\n".join(errors))
    print(f"Open {(site / 'index.html').as_uri()}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
