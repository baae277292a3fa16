"""What the tests of topics outside the Kafka port share."""
from _cluster import fetch
from _locks import fields, surely
from _resp import Error, pipeline


def create(node, name, *options):
    assert surely(node, "TOPIC.CREATE", name, *options) in (0, 1)


def page_of(reply):
    assert isinstance(reply, list), reply
    page = fields(reply)
    return page | {"records": [fields(record) for record in page["records"]]}


def read(node, name, *options):
    return page_of(surely(node, "TOPIC.READ", name, *options))


def read_all(node, name):
    records, cursor = [], "earliest"
    while (page := read(node, name, "FROM", cursor, "COUNT", 1000))["records"]:
        records, cursor = records + page["records"], page["cursor"]
    return records


def values(page):
    return [record["value"] for record in page["records"]]


def transaction(client, *commands):
    """The reply of EXEC."""
    return pipeline(client, ["MULTI"], *commands, ["EXEC"])[-1]


def is_error(reply, words):
    return isinstance(reply, Error) and words in str(reply)


def findings(node):
    return fetch(node.http, "/v1/why")
