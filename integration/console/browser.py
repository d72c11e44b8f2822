"""Chromium, what it must never report, and the steps of a user."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from nodes import TIMEOUT, Node, authorization
from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright

WIDE = {"width": 1280, "height": 800}
NARROW = {"width": 360, "height": 740}


@contextmanager
def chromium() -> Iterator[Browser]:
    program = shutil.which("chromium-headless-shell")
    assert program, "Chromium is missing: run integration/console/setup"
    expect.set_options(timeout=TIMEOUT * 1000)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=["--disable-gpu"])
        yield browser
        browser.close()


def new_page(browser: Browser, node: Node, user: str | None = None, **options: Any) -> Page:
    """A page in a context of its own. The user "" does not log in."""
    if user := node.admin if user is None else user:
        # `http_credentials` needs a visit to /login, and makes Playwright intercept requests and disable the cache.
        options["extra_http_headers"] = {"Authorization": authorization(user)}
    context = browser.new_context(base_url=node.url, viewport=WIDE, **options)
    context.set_default_timeout(TIMEOUT * 1000)
    return context.new_page()


def faults_of(page: Page, origin: str) -> list[str]:
    """A list that collects script errors, violations of the content security policy, and requests to other origins."""
    faults: list[str] = []

    def on_message(message: Any) -> None:
        # Chromium logs the status of an error page, which tests check themselves.
        is_error_page = "responded with a status of 4" in message.text and "/assets/" not in message.location["url"]
        if message.type in ("error", "warning") and not is_error_page:
            faults.append(f"{page.url}: {message.text}")

    def on_request(request: Any) -> None:
        if not request.url.startswith(f"{origin}/"):
            faults.append(f"{page.url}: request to {request.url}")

    page.on("console", on_message)
    page.on("request", on_request)
    page.on("pageerror", lambda error: faults.append(f"{page.url}: {error}"))
    return faults


def watch_stream(page: Page) -> None:
    """Makes each later document keep the data of its server-sent events in `events`, also of those that it drops."""
    page.add_init_script("""window.events = []
        document.addEventListener('htmx:sse:before:message', event => events.push(event.detail.message.data))""")


def control(page: Page, name: str) -> Locator:
    main = page.get_by_role("main")
    return main.get_by_role("button", name=name, exact=True).or_(main.get_by_role("link", name=name, exact=True))


def press(page: Page, name: str) -> None:
    """Clicks a button or a link that leads to another page, and waits until that has loaded."""
    with page.expect_event("load"):
        control(page, name).click()


def fill(page: Page, **fields: str) -> None:
    """Fills fields of forms, by their names."""
    for name, value in fields.items():
        page.locator(f"main [name={name}]").fill(value)


def confirm(page: Page, button: str, name: str | None = None) -> None:
    """Accepts a preview, which must ask for a name exactly if one is given."""
    expect(page.locator("main [name=confirm]")).to_have_count(0 if name is None else 1)
    if name is not None:
        fill(page, confirm=name)
    press(page, button)


def rows(page: Page, table: str) -> Locator:
    return page.get_by_role("table", name=table, exact=True).locator("tbody tr")


def cells(page: Page, table: str) -> list[list[str]]:
    return rows(page, table).evaluate_all("rows => rows.map(row => [...row.cells].map(cell => cell.innerText.trim()))")


def expect_done(page: Page, text: str) -> None:
    expect(page.locator("main > [role=status], main [role=alert]")).to_have_text(text)


def download(page: Page, name: str) -> bytes:
    with page.expect_download() as started:
        control(page, name).click()
    return started.value.path().read_bytes()
