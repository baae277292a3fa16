#!/usr/bin/python3
"""metrics.md lists the metrics that a node shows, and limits.md has the limits of the code; both
are in docs/reference. openapi.json describes the node's HTTP port.

    docs_reference.py           compares the pages with a running cluster and with src/
    docs_reference.py write     writes the tables of metrics.md ($ASTERIAS is the program)

In metrics.md each heading such as "## `asterias_journal`" is followed by a table. Only the
tables are written, and the headings that are missing; the text between them stays.

In openapi.json, each request of `x-examples` is sent in order, and has to be answered with its
status. One with status 403 is sent without the header of commands. A JSON answer with status 200
has to fit its schema, and may have no field that the schema lacks.

A cluster shows all its metrics from the start. One that the code registers later is found in src/.

In limits.md, a row that begins with a name such as `keys-max` has the default of that setting
or the value of that constant. The constant is called kKeysMax, or a comment beside or above it has
the name. The first number of the value is compared, but not in "twice `value-bytes-max`".
"""
import difflib
import json
import math
import re
import sys
import urllib.error
import urllib.request

import jsonschema
from _cluster import ROOT, Cluster, fetch
from _locks import surely
from _sql import Site
from _tap import Claims, expect, poll
from compat_surface import fields

METRICS = ROOT / "docs/reference/metrics.md"
OPENAPI = ROOT / "src/edge/http/openapi.json"
LIMITS = ROOT / "docs/reference/limits.md"
SETTINGS = ROOT / "docs/reference/configuration.md"
COMMAND = {"Asterias-Command": "1"}
HEAD = "| name | type | labels | meaning |\n|---|---|---|---|\n"
GROUP = re.compile(r"^## `(asterias_[a-z0-9]+)`\n", re.M)
TABLE = re.compile(r"^\| name \|.*\n(?:\|.*\n)*", re.M)
# An agent is no node, and prints its own metrics.
REGISTERED = re.compile(r'\b(?:counter|gauge|histogram)\(\s*"(asterias_(?!agent_)\w+)"')
ROUTE = re.compile(r'"(/[\w/.]*\w)", "(?:GET|POST)')
OPERATOR_ROUTE = re.compile(r"^ +ROW\((\w+)\)", re.M)
LIMIT = re.compile(r"(?<![\w-])(?:[a-z]+\d?-)+(?:max|timeout)(?![\w-])")
# Words of AMQP and HTTP, and members of files, which only look like names of limits.
NO_LIMITS = {"frame-max", "x-consumer-timeout", "asterias-timeout", "backoff-max"}
FACTORS = r"(?:uint64_t\{\d+\}|seconds\(\d+\)|\d)[\d' *]*"
CONSTANT = re.compile(rf"((?:^ *//.*\n)*)^[\w: ]* (\w+) = ({FACTORS});(.*)", re.M)
UNITS = {"KiB": 2**10, "MiB": 2**20, "GiB": 2**30, "s": 1000, "min": 60_000, "h": 3_600_000}
UNITS["days"] = 24 * UNITS["h"]


def metric_tables(text):
    """Of a page of metrics: {first two words: a table in Markdown}."""
    rows = {}
    for name, meaning in sorted(re.findall(r"^# HELP (\S+) (.*)$", text, re.M)):
        kind = re.search(rf"^# TYPE {name} (\S+)$", text, re.M).group(1)
        samples = re.findall(rf"^{name}(?:_bucket)?{{(.*)}} ", text, re.M)
        labels = dict.fromkeys(re.findall(r'(\w+)="', " ".join(samples)))  # in their order
        labels.pop("le", None)  # the bounds of a histogram
        row = f"| `{name}` | {kind} | {', '.join(f'`{label}`' for label in labels)} | {meaning} |\n"
        rows.setdefault("_".join(name.split("_")[:2]), []).append(row)
    return {group: HEAD + "".join(lines) for group, lines in rows.items()}


def with_tables(page, tables):
    """The page with these tables and no others, in the order of their names."""
    first, *parts = GROUP.split(page)
    sections = dict(zip(parts[::2], parts[1::2]))
    out = first.rstrip("\n") + "\n"
    for group, table in tables.items():
        text = sections.get(group, "").strip("\n")
        if not TABLE.search(text + "\n"):
            text = f"{text}\n\n{HEAD}".strip("\n")
        text = TABLE.sub(lambda _, table=table: table, text + "\n", count=1)
        out += f"\n## `{group}`\n\n{text}"
    return out


def compare_metrics(node):
    """metrics.md has a row for every metric of a node, and no other row"""
    page = METRICS.read_text(encoding="utf-8")
    wanted = with_tables(page, metric_tables(fetch(node.http, "/metrics")))
    changes = difflib.ndiff(page.splitlines(), wanted.splitlines())
    wrong = [line for line in changes if line[:2] in ("- ", "+ ")]
    expect(page == wanted, f"run tests/docs_reference.py write, which changes {wrong}")


def compare_registered(_node):
    """metrics.md has a row for every metric that the code registers"""
    page = METRICS.read_text(encoding="utf-8")
    names = in_sources(REGISTERED)
    expect(names, "no registrations were found in src/")
    missing = sorted(name for name in names if f"| `{name}` |" not in page)
    expect(not missing, f"without a row: {', '.join(missing)}")


def in_sources(pattern):
    return {
        found
        for path in (ROOT / "src").rglob("*.*")
        if path.suffix in (".cc", ".h") and not path.stem.endswith("_test")
        for found in pattern.findall(path.read_text(encoding="utf-8"))
    }


def ask(node, request, headers):
    """Status and body of a request such as `GET /status`, which may end with its own body."""
    method, path, *body = request.split(maxsplit=2)
    url = f"http://{node.http[0]}:{node.http[1]}{path}"
    try:
        question = urllib.request.Request(url, "".join(body).encode(), headers, method=method)
        with urllib.request.urlopen(question, timeout=30) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


def described(document, schema, path=""):
    """The paths of the fields that a schema names. `path.*` stands for fields of any name."""
    if "$ref" in schema:
        named = document["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
        yield from described(document, named, path)
    for choice in schema.get("anyOf", []):
        yield from described(document, choice, path)
    for name, inner in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from described(document, inner, f"{path}.{name}")
    if "items" in schema:
        yield from described(document, schema["items"], f"{path}[]")
    if schema.get("additionalProperties"):
        yield f"{path}.*"


def compare_answer(document, schema, answer):
    validator = jsonschema.Draft202012Validator({"components": document["components"], **schema})
    error = jsonschema.exceptions.best_match(validator.iter_errors(answer))
    expect(not error, error and f"{list(error.absolute_path)}: {error.message}")
    names = set(described(document, schema))
    parents = tuple(name.removesuffix("*") for name in names if name.endswith(".*"))
    extra = [name for name in fields(answer, "") - names if not name.startswith(parents)]
    expect(not extra, f"fields that the schema lacks: {', '.join(sorted(extra))}")


def compare_examples(node, document, operation):
    for request, status in operation["x-examples"].items():
        code, body = ask(node, request, {} if status == 403 else COMMAND)
        expect(code == status, f"{request}: status {code}, not {status}: {body}")
        if code == 200 and body.startswith("{"):
            content = operation["responses"]["200"]["content"]["application/json"]
            compare_answer(document, content["schema"], json.loads(body))


def with_examples(document):
    """{name: what has `x-examples`}: the operations, and the document itself."""
    operations = {
        f"{method.upper()} {path}": operation
        for path, methods in document["paths"].items()
        for method, operation in methods.items()
        if "x-examples" in operation
    }
    return operations | {"other requests": document}


def compare_pages(_node):
    """openapi.json has an example for every path that the code serves"""
    document = json.loads(OPENAPI.read_text(encoding="utf-8"))
    holders = with_examples(document).values()
    asked = {re.split("[ ?]", request)[1] for each in holders for request in each["x-examples"]}
    # The row of an operator command describes its route itself, unless openapi.json does.
    of_rows = {f"/v1/{name}" for name in in_sources(OPERATOR_ROUTE)} & set(document["paths"])
    expect(of_rows and in_sources(ROUTE), "no paths were found in src/")
    paths = in_sources(ROUTE) | of_rows
    expect(paths <= asked, f"without an example: {', '.join(sorted(paths - asked))}")


def amount(text):
    """The number at the beginning, such as `16 MiB`; times in milliseconds."""
    number, unit = re.match(r"([\d,]+) ?(\w*)", text).groups()
    return int(number.replace(",", "")) * UNITS.get(unit, 1)


def limits_of_code():
    """{name: values}"""
    values = {}
    for above, constant, product, beside in in_sources(CONSTANT):
        own_name = re.sub(r"(?<=.)([A-Z])", r"-\1", constant.removeprefix("k")).lower()
        for name in {own_name, *LIMIT.findall(above + beside)}:
            factors = re.findall(r"\b\d+", product.replace("'", "").replace("seconds", "1000 "))
            values.setdefault(name, set()).add(math.prod(map(int, factors)))
    settings = re.findall(r"^\| `(.+?)` \| `(\d.*?)`", SETTINGS.read_text(encoding="utf-8"), re.M)
    return values | {name: {amount(default)} for name, default in settings}


def compare_limits(_node):
    """limits.md has the values of the code for the limits that have a name"""
    rows = re.findall(r"^\| `([\w-]+)`.*? \| (.+?) \|", LIMITS.read_text(encoding="utf-8"), re.M)
    expect(rows, "no limits were found in limits.md")
    code = limits_of_code()
    wrong = [
        f"{name} is {value}, in the code {code.get(name)}"
        for name, value in rows
        if not value.startswith(("twice `", "none")) and code.get(name) != {amount(value)}
    ]
    expect(not wrong, "; ".join(wrong))


def compare_named_limits(_node):
    """limits.md has a row for every limit that the code names"""
    page = LIMITS.read_text(encoding="utf-8")
    named = in_sources(LIMIT) - NO_LIMITS
    missing = sorted(name for name in named if f"\n| `{name}`" not in page)
    expect(not missing, f"without a row: {', '.join(missing)}")


def show_server_metrics(node):
    """A node has those of PostgreSQL only after it has seen a server."""
    server = "sql/shop/databases", "sql-db-shop"
    surely(node, "SERVICE.REGISTER", *server, "127.0.0.1", 0, "ATTRIBUTE", "copies", 1)
    poll(lambda: node.metric("asterias_sql_missing_copies"), 60, "the metrics of a server")
    surely(node, "SERVICE.DEREGISTER", *server)


def main():
    claims = Claims()
    with Site(Cluster(etcd=True, dns=True, amqp=True, mqtt=True, kafka=True, s3=True)) as site:
        node = site.nodes[0]
        show_server_metrics(node)
        if sys.argv[1:] == ["write"]:
            page = METRICS.read_text(encoding="utf-8")
            tables = metric_tables(fetch(node.http, "/metrics"))
            METRICS.write_text(with_tables(page, tables), encoding="utf-8")
            return
        claims.run([compare_metrics, compare_registered, compare_pages], node)
        claims.run([compare_limits, compare_named_limits], node)
        document = json.loads(OPENAPI.read_text(encoding="utf-8"))
        for name, operation in with_examples(document).items():
            with claims.claim(f"openapi.json, {name}: answers as described"):
                compare_examples(node, document, operation)
    claims.end()


if __name__ == "__main__":
    main()
