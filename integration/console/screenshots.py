"""Saves every page as SCENE-PAGE-LOOK.png."""

import argparse
import time
from pathlib import Path

from browser import NARROW, WIDE, chromium, new_page, press
from playwright.sync_api import Page
from scenes import BUSY_PAGES, EMPTY_PAGES, PREVIEWS, busy_cluster, empty_broker

LOOKS = {"light": ("light", WIDE), "dark": ("dark", WIDE), "360": ("light", NARROW)}


def save_looks(page: Page, directory: Path, name: str) -> None:
    for look, (scheme, viewport) in LOOKS.items():
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size(viewport)
        page.screenshot(path=directory / f"{name}-{look}.png", full_page=True, animations="disabled")


def save(page: Page, directory: Path, scene: str, pages: dict[str, str]) -> None:
    for name, path in pages.items():
        page.goto(path)
        save_looks(page, directory, f"{scene}-{name}")
    page.context.close()


def save_previews(page: Page, directory: Path) -> None:
    for name, (path, button) in PREVIEWS.items():
        page.goto(path)
        press(page, button)
        save_looks(page, directory, f"preview-{name}")
    page.context.close()


def main() -> None:
    parser = argparse.ArgumentParser(prog="screenshots", description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("seconds", type=float, nargs="?", default=60, help="time of load that the charts show")
    arguments = parser.parse_args()
    directory = arguments.directory
    with chromium() as browser:
        with empty_broker() as node:
            save(new_page(browser, node), directory, "empty", EMPTY_PAGES)
            node.post("/lab", action="create-cluster", cluster="checkout-test")
            node.post("/lab", action="add-fault", cluster="main", text="Produce topic=orders error=NOT_ENOUGH_REPLICAS")
            save(new_page(browser, node), directory, "faults", {"lab": "/lab"})
        with busy_cluster() as (node, _):
            time.sleep(arguments.seconds)
            save(new_page(browser, node), directory, "busy", {**BUSY_PAGES, "not-found": "/topics/ordrs"})
            save_previews(new_page(browser, node), directory)
            save(new_page(browser, node, "bob"), directory, "bob", {"overview": "/", "cluster": "/cluster"})
            save(new_page(browser, node, ""), directory, "anonymous", {"landing": "/"})
    print(f"Saved the screenshots in {directory}")


if __name__ == "__main__":
    main()
