"""Writes with one version of an API, and reads with every version of another."""

import itertools
import time

from schemas import CURRENT
from wire import Connection, check_names

PATIENCE_SECONDS = 30
# Errors of a topic that has just been created, a coordinator that is loading, or a transaction that is ending.
TRANSIENT_ERRORS = {3, 6, 14, 15, 16, 51, 100}
# Older versions may be advertised, but need message format 0 or 1.
OLDEST_VERSIONS = {"Produce": 3, "Fetch": 4}
NUMBERS = itertools.count()


class Including(list):
    """An expected array that may have further elements."""


def matches(actual, expected):
    """Compares the fields that both have. The order of an array is ignored, and a function is a predicate."""
    if callable(expected):
        return expected(actual)
    if isinstance(expected, dict) and actual is not None:
        return all(matches(actual[name], value) for name, value in expected.items() if name in actual)
    if isinstance(expected, list) and actual is not None:
        has_all = all(any(matches(element, wanted) for element in actual) for wanted in expected)
        return has_all and (isinstance(expected, Including) or len(actual) == len(expected))
    return actual == expected


def errors(value):
    """Returns all error codes in a response."""
    if isinstance(value, dict):
        own = {code for name, code in value.items() if name.endswith("error_code") and code}
        return own | errors(list(value.values()))
    return set().union(*map(errors, value)) if isinstance(value, list) else set()


def new_name(api, version):
    """Returns a unique name, which tells in a failure who has written the resource."""
    return f"{api}-v{version}-{next(NUMBERS)}"


class Client(Connection):
    def __init__(self, address):
        super().__init__(address)
        self.used = set()
        names = {
            message.key: name.removesuffix("Request") for name, message in CURRENT.items() if name.endswith("Request")
        }
        self.versions = {}
        for api in self.call("ApiVersions", 0)["api_keys"]:
            name = names[api["api_key"]]
            self.versions[name] = range(max(api["min_version"], OLDEST_VERSIONS.get(name, 0)), api["max_version"] + 1)
        self.call("SaslHandshake", mechanism="PLAIN")
        self.call("SaslAuthenticate", auth_bytes=b"\0admin\0secret")

    def poll(self, api, version, request):
        """Yields responses to the request until the caller accepts one."""
        self.used.add((api, version))
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            response = self.exchange(api, version, request)
            yield response
            assert time.monotonic() < deadline, f"{api} v{version} answers {request} with {response}"
            time.sleep(0.02)

    def call(self, api, version=None, /, **request):
        """Sends a request that must succeed, by default in the newest version."""
        version = self.versions[api][-1] if version is None else version
        response = next(r for r in self.poll(api, version, request) if not errors(r) & TRANSIENT_ERRORS)
        assert not errors(response), f"{api} v{version} answers {request} with {response}"
        return response

    def read(self, api, request, **expected):
        """Expects every version to return those of the expected fields that it has, and no other errors."""
        check_names(f"{api}Response", expected)
        *others, newest = self.versions[api]

        def is_right(response):
            return errors(response) <= errors(expected) and matches(response, expected)

        # Some writes take effect after their response. Once one version has seen them, all must.
        next(filter(is_right, self.poll(api, newest, request)))
        for version in others:
            response = next(self.poll(api, version, request))
            assert is_right(response), f"{api} v{version} answers {request} with {response}, not {expected}"

    def each_version(self, *apis):
        """Yields versions of APIs that write together, oldest first, so that every version of each occurs."""
        ranges = [self.versions[api] for api in apis]
        for index in range(max(map(len, ranges))):
            yield [versions[min(index, len(versions) - 1)] for versions in ranges]

    def create_topic(self, name, version=None, **settings):
        """Creates a topic with one partition, and returns its `name` and `topic_id`."""
        topic = dict(name=name, num_partitions=1, replication_factor=1, **settings)
        self.call("CreateTopics", version, topics=[topic], timeout_ms=30_000)
        found = self.call("Metadata", topics=[dict(name=name)], allow_auto_topic_creation=False)
        return dict(name=name, topic_id=found["topics"][0]["topic_id"])

    def produce(self, topic, records, version=None, transactional_id=None):
        data = [dict(topic, partition_data=[dict(records=records)])]
        self.call("Produce", version, transactional_id=transactional_id, acks=-1, timeout_ms=30_000, topic_data=data)

    def find_coordinator(self, key, key_type=0):
        """Makes the broker create the coordinator's topic."""
        self.call("FindCoordinator", key_type=key_type, coordinator_keys=[key])
