"""Fixtures. A test fails if one of its pages reports an error or makes a request to another origin."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest
from browser import chromium, faults_of, new_page
from nodes import Node
from playwright.sync_api import Browser, Page
from scenes import busy_cluster, empty_broker


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    with chromium() as browser:
        yield browser


@pytest.fixture(scope="session")
def cluster() -> Iterator[list[Node]]:
    with busy_cluster() as nodes:
        yield nodes


@pytest.fixture(scope="session")
def busy(cluster: list[Node]) -> Node:
    return cluster[0]


@pytest.fixture(scope="session")
def single() -> Iterator[Node]:
    """A broker without users, which starts empty."""
    with empty_broker() as node:
        yield node


@pytest.fixture(params=["single", "busy"])
def node(request: pytest.FixtureRequest) -> Node:
    return request.getfixturevalue(request.param)


@pytest.fixture
def visit(browser: Browser) -> Iterator[Callable[..., Page]]:
    """Opens a page with the arguments of `new_page`."""
    faults: list[list[str]] = []
    with ExitStack() as contexts:

        def open_page(node: Node, user: str | None = None, **options: object) -> Page:
            page = new_page(browser, node, user, **options)
            contexts.callback(page.context.close)
            faults.append(faults_of(page, node.url))
            return page

        yield open_page
    assert [fault for of_page in faults for fault in of_page] == []


@pytest.fixture
def page(visit: Callable[..., Page], node: Node) -> Page:
    return visit(node)
