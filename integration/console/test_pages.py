"""Every page loads, is accessible in both color schemes, fits a phone, and has its data as JSON."""

import os

import pytest
from browser import NARROW, WIDE, cells, faults_of, fill, new_page, press, rows
from nodes import until
from playwright.sync_api import expect
from scenes import BUSY_PAGES, EMPTY_PAGES, PREVIEWS, empty_broker

# Further rows of a table repeat the markup of the first ones, and would take most of the time.
VIOLATIONS = """async options => {
  const context = { exclude: ['tbody tr:nth-child(n+11)'] }
  const { violations } = await axe.run(context, { ...options, resultTypes: ['violations'] })
  return violations.map(rule => `${rule.id}: ${rule.nodes[0].html.slice(0, 200)} ${rule.nodes[0].failureSummary}`)
}"""
# The other rules do not depend on colors.
COLOR_RULES = {"runOnly": ["color-contrast", "link-in-text-block"]}
OVERFLOW = "document.documentElement.scrollWidth - document.documentElement.clientWidth"
# A row that lacks a cell would shift the labels that a narrow screen shows.
MISLABELED = """[...document.querySelectorAll('td[data-label]')]
  .filter(cell => cell.dataset.label !== cell.closest('table').rows[0].cells[cell.cellIndex].textContent)
  .map(cell => `wrong label: ${cell.outerHTML}`)"""
# These have no data without parameters.
FORMS = {"/new-topic", "/sql", "/topics/orders/produce", "/topics/refunds/0/1/copy", "/topics/clickstream?live=true"}
FORMS |= {BUSY_PAGES[name] for name in ("new-schema", "new-acls", "new-acl")}


def with_axe(page):
    """Loads axe with each document. The content security policy would refuse a script element."""
    page.add_init_script(path=os.environ["AXE_SCRIPT"])
    page.emulate_media(reduced_motion="reduce")
    return page


def flaws(page):
    """Violations of accessibility rules, wrong labels, and horizontal overflow."""
    # An update would replace elements while axe looks at them.
    if (pause := page.get_by_role("button", name="Pause updates")).is_visible():
        pause.dispatch_event("click")
    found = [f"light: {text}" for text in page.evaluate(VIOLATIONS, {"preload": False})]
    page.emulate_media(color_scheme="dark")
    found += [f"dark: {text}" for text in page.evaluate(VIOLATIONS, {"preload": False, **COLOR_RULES})]
    page.emulate_media(color_scheme="light")
    found += page.evaluate(MISLABELED)
    for viewport in (NARROW, WIDE):
        page.set_viewport_size(viewport)
        if (excess := page.evaluate(OVERFLOW)) > 0:
            found.append(f"{excess} px wider than {viewport['width']} px")
    return found


def flaws_of(page, node, paths):
    found = []
    for path in paths:
        assert page.goto(path).status == 200, path
        expect(page.get_by_role("heading", level=1)).to_be_visible()
        found += [f"{path}: {flaw}" for flaw in flaws(page)]
        if path not in FORMS:
            assert "warnings" in node.get(path), path
    return "\n".join(found)


def test_the_pages_of_an_empty_broker(visit):
    with empty_broker() as node:
        page = with_axe(visit(node))
        found = flaws_of(page, node, EMPTY_PAGES.values())
        assert not found, found
        page.goto("/")
        expect(page.locator(".snippet").first).to_contain_text(node.bootstrap.split(":")[1])
        page.close()


def test_the_pages_of_a_busy_cluster(visit, busy):
    found = flaws_of(with_axe(visit(busy)), busy, BUSY_PAGES.values())
    assert not found, found


def test_the_previews_of_changes(visit, busy):
    page = with_axe(visit(busy))
    for path, button in PREVIEWS.values():
        page.goto(path)
        press(page, button)
        expect(rows(page, "Preview").first).to_be_visible()
        assert flaws(page) == [], button


@pytest.mark.parametrize(
    ("user", "path", "status", "text"),
    [
        ("admin", "/topics/ordrs", 404, 'Did you mean "orders"?'),
        ("admin", "/sql?q=selec", 400, "That did not work"),
        ("bob", "/cluster/acls", 403, "This needs the permission"),
    ],
)
def test_error_pages(visit, busy, user, path, status, text):
    page = with_axe(visit(busy, user))
    assert page.goto(path).status == status
    expect(page.get_by_role("main")).to_contain_text(text)
    assert flaws(page) == []


def test_each_running_node_shows_the_whole_cluster(visit, cluster):
    for node in cluster:
        page = visit(node)
        page.goto("/")
        for text in ("Node 3 is down", "under-replicated partitions", '" at 127.0.0.1 got '):
            expect(page.get_by_role("main")).to_contain_text(text)
        for path, texts in {
            "/clients": ["storefront", "mailer-2", "exporter", "confluent-kafka-python"],
            "/refused": ["TOPIC_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED", "Fix:"],
            "/cluster/transactions": ["bank-1", "transfers-0"],
            "/cluster/acls": ["User:bob"],
            "/cluster/quotas": ["exporter", "consumer_byte_rate"],
        }.items():
            page.goto(path)
            for text in texts:
                expect(page.get_by_role("main")).to_contain_text(text)
        page.close()


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/groups", "mailer"),
        ("/clients", "exporter"),
        ("/refused", "GROUP_AUTHORIZATION_FAILED"),
        ("/schemas", "clicks"),
        ("/cluster/acls", "User:shop"),
        ("/cluster/nodes/1", "min.insync"),
    ],
)
def test_a_filter_leaves_the_matching_rows(visit, busy, path, text):
    page = visit(busy)
    page.goto(path)
    found = page.locator("main tbody").first.locator("tr")
    expect(found.filter(has_not_text=text)).not_to_have_count(0)
    fill(page, q=text)
    press(page, "Filter")
    expect(found).not_to_have_count(0)
    expect(found.filter(has_not_text=text)).to_have_count(0)


def test_links_lead_through_forms_pages_and_errors(visit):
    with empty_broker() as node:
        page = visit(node)
        page.goto("/")
        press(page, "Create a topic")
        press(page, "Cancel")
        expect(page).to_have_url("/topics")
        node.seed(topics={f"t{number:03}": 1 for number in range(101)}, groups={"g": {"t000": "start"}})
        page.get_by_label("Internal topics").check()
        press(page, "Filter")
        expect(rows(page, "Topics").filter(has_text="__consumer_offsets")).to_have_count(1)
        press(page, "Next")
        assert [row[0] for row in cells(page, "Topics")] == ["t099", "t100"]
        press(page, "Previous")
        expect(rows(page, "Topics")).to_have_count(100)
        page.goto("/topics/t000/produce")
        press(page, "Cancel")
        expect(page).to_have_url("/topics/t000")
        page.goto("/groups/missing")
        press(page, "Go to Groups")
        expect(rows(page, "Groups")).to_have_count(1)
        page.close()


def test_the_keyboard_finds_a_topic(visit, busy):
    page = visit(busy)
    page.goto("/groups")
    page.keyboard.press("/")
    page.keyboard.type("paym\n")
    expect(page.get_by_role("table", name="Subjects")).to_contain_text("payments-value")
    page.get_by_role("link", name="payments", exact=True).click()
    expect(page.get_by_role("heading", level=1)).to_have_text("payments")


def test_a_snippet_is_copied(visit, single):
    page = visit(single, permissions=["clipboard-read", "clipboard-write"])
    page.goto("/")
    snippet = page.locator(".snippet:visible").first
    snippet.get_by_role("button").click()
    copied = until(lambda: page.evaluate("navigator.clipboard.readText()"))
    assert copied == snippet.locator("pre").text_content()


def test_the_checks_notice_a_flawed_page(browser, single):
    page = with_axe(new_page(browser, single))
    faults = faults_of(page, single.url)
    page.goto("/new-topic")
    page.evaluate("""() => {
        const main = document.querySelector('main')
        main.insertAdjacentHTML('beforeend', '<button></button><b style="color: red">inline</b>')
        main.style.minWidth = '500px'
    }""")
    found = "\n".join(flaws(page))
    page.context.close()
    assert "button-name" in found
    assert "wider than 360 px" in found
    assert "Content Security Policy" in "\n".join(faults)
