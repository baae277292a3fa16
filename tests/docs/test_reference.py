"""metrics.md and limits.md of docs/reference, and /v1/openapi.json, agree with the program."""
import functools
import json
import re

import jsonschema
import pytest
from _cluster import ROOT, fetch
from _http import Http
from _limits_page import LIMITS, page_of_limits
from _metrics_page import METRICS, node_with_every_metric, updated_page
from _surface import fields

pytestmark = pytest.mark.together

# An agent is not a node, and prints its own metrics.
REGISTERED = re.compile(r'\b(?:counter\w*|gauge|histogram)\(\s*"(asterias_(?!agent_)\w+)"')
ROUTE = re.compile(r'"(/[\w/.]*\w)", "(?:GET|POST)')
TABLE_ROUTE = re.compile(r'\{"(/v1/[\w/]+)"')
LIMIT = re.compile(r"(?<![\w-])(?:[a-z]+\d?-)+(?:max|timeout)(?![\w-])")
# These words of AMQP, of HTTP and of files only look like names of limits.
NO_LIMITS = {"frame-max", "lag-max", "x-consumer-timeout", "consumer-timeout"}
NO_LIMITS |= {"asterias-timeout", "backoff-max", "grpc-timeout", "ngrpc-timeout"}  # also behind \n
# Nodes of version 0.2 recognize two refusals by texts with these former names of settings.
NO_LIMITS |= {"group-session-ms-max", "transaction-timeout-ms-max"}


@pytest.fixture(scope="module")
def node():
    with node_with_every_metric() as running:
        yield running


@pytest.fixture(scope="module")
def openapi(node):
    return json.loads(fetch(node.http, "/v1/openapi.json"))


@functools.cache
def sources():
    paths = [path for path in (ROOT / "src").rglob("*.*") if path.suffix in (".cc", ".h")]
    return [path.read_text() for path in paths if not path.stem.endswith("_test")]


def in_sources(pattern):
    found = {match for text in sources() for match in pattern.findall(text)}
    assert found, f"nothing in src/ matches {pattern.pattern}"
    return found


def test_the_page_of_metrics_has_exactly_the_metrics_of_a_node(node):
    assert METRICS.read_text() == updated_page(node), "run tests/_metrics_page.py"


def test_the_page_of_metrics_has_every_metric_that_the_code_registers():
    page = METRICS.read_text()
    assert [name for name in in_sources(REGISTERED) if f"| `{name}` |" not in page] == []


def examples(openapi):
    """Yields (operation, request, status). A request is `METHOD PATH`, and may end with a body."""
    operations = [each for methods in openapi["paths"].values() for each in methods.values()]
    for operation in [*operations, openapi]:
        if "x-examples" in operation:
            yield from ((operation, *example) for example in operation["x-examples"].items())


def described(schemas, schema, path=""):
    """Yields the paths of the fields of a schema. `path.*` stands for fields of any name."""
    if "$ref" in schema:
        yield from described(schemas, schemas[schema["$ref"].split("/")[-1]], path)
    for choice in schema.get("anyOf", []):
        yield from described(schemas, choice, path)
    for name, inner in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from described(schemas, inner, f"{path}.{name}")
    if "items" in schema:
        yield from described(schemas, schema["items"], f"{path}[]")
    if schema.get("additionalProperties"):
        yield f"{path}.*"


def test_the_examples_of_openapi_get_their_status_and_only_described_fields(node, openapi):
    """The examples are sent in order. One with status 403 lacks the header of commands."""
    for operation, request, status in examples(openapi):
        headers = {} if status == 403 else {"asterias_command": "1"}
        answer = Http(node).ask(*request.split(maxsplit=2), **headers)
        assert answer.status == status, (request, answer.body)
        if status == 200 and answer.body.startswith(b"{"):
            schema = operation["responses"]["200"]["content"]["application/json"]["schema"]
            found = json.loads(answer.body)
            names = set(described(openapi["components"]["schemas"], schema))
            whole = {"components": openapi["components"], **schema}
            jsonschema.Draft202012Validator(whole).validate(found)
            maps = tuple(name.removesuffix("*") for name in names if name.endswith(".*"))
            assert not [one for one in fields(found) - names if not one.startswith(maps)], request


def test_openapi_has_an_example_for_every_path_that_the_code_serves(openapi):
    asked = {re.split("[ ?]", request)[1] for _, request, _ in examples(openapi)}
    assert in_sources(ROUTE) | in_sources(TABLE_ROUTE) <= asked


def test_the_page_of_limits_is_the_table_of_the_program():
    assert LIMITS.read_text() == page_of_limits(), "run tests/_limits_page.py"


def test_the_page_of_limits_has_every_limit_that_the_code_names():
    page = LIMITS.read_text()
    assert [name for name in in_sources(LIMIT) - NO_LIMITS if f"\n| `{name}`" not in page] == []
