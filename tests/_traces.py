"""A collector of spans on loopback, and one trace through a call, a queue, a topic and a flow."""
import dataclasses
import json
import os

from _backend import Backend, Site
from _flows import definition, ended
from _http import Http
from _locks import surely
from _tap import PATIENCE, poll

SERVER, CLIENT, PRODUCER, CONSUMER = 2, 3, 4, 5
FIRST_SPAN, STATE, SECRET = "b7ad6b7169203331", "shop=1,other=2", "s3cr3t"


def varint(data, at):
    number = shift = 0
    while data[at] > 127:
        number, shift, at = number | (data[at] & 127) << shift, shift + 7, at + 1
    return number | data[at] << shift, at + 1


def message(data):
    """The values of each field of a protobuf message."""
    found, at = {}, 0
    while at < len(data):
        tag, at = varint(data, at)
        if tag & 7 == 0:
            value, at = varint(data, at)
        else:
            size, at = varint(data, at) if tag & 7 == 2 else ({1: 8, 5: 4}[tag & 7], at)
            value, at = data[at : at + size], at + size
        found.setdefault(tag >> 3, []).append(value)
    return found


def attributes_of(encoded):
    pairs = [(pair[1][0].decode(), message(pair[2][0])) for pair in map(message, encoded)]
    assert len(dict(pairs)) == len(pairs)
    return {key: value[1][0].decode() if 1 in value else value[3][0] for key, value in pairs}


@dataclasses.dataclass
class Span:
    trace: str
    id: str
    parent: str
    name: str
    kind: int
    attributes: dict
    has_failed: bool


def spans_in(request):
    for encoded in message(message(message(request)[1][0])[2][0])[2]:
        span = message(encoded)
        ids = [span.get(field, [b""])[0].hex() for field in (1, 2, 4)]
        yield Span(*ids, span[5][0].decode(), span[6][0], attributes_of(span[9]), 15 in span)


class Collector(Backend):
    """Accepts each request, after it has used up the functions in `troubles`."""

    def __init__(self, tls=None):
        super().__init__("collector", tls)
        self.troubles, self.accepted, self.act = [], [], self.take
        url = "%s://%s:%d" % ("https" if tls else "http", *self.server_address)
        self.options = ["--trace-endpoint", url, "--trace-delay", "10ms"]

    def take(self, handler):
        if self.troubles:
            return self.troubles.pop(0)(handler)
        self.accepted.append(handler.seen.body)
        return handler.answer()

    def spans(self, trace):
        return [one for body in [*self.accepted] for one in spans_in(body) if one.trace == trace]

    def await_spans(self, trace, count):
        poll(lambda: len(self.spans(trace)) >= count, PATIENCE, f"{count} spans")
        return self.spans(trace)


def new_trace(flags="01"):
    """Returns the ID, and the headers."""
    trace = os.urandom(16).hex()
    return trace, {"traceparent": f"00-{trace}-{FIRST_SPAN}-{flags}", "tracestate": STATE}


def context_of(headers):
    return {name: headers[name] for name in ("traceparent", "tracestate") if name in headers}


def ancestry(spans, traceparent):
    """The names of the spans from the first one down to the one that the header names."""
    by_id, names, wanted = {one.id: one for one in spans}, [], traceparent.split("-")[2]
    while wanted != FIRST_SPAN:
        names.insert(0, by_id[wanted].name)
        wanted = by_id[wanted].parent
    return names


def last_record_headers(node, topic):
    answer = Http(node).call("TOPIC.READ", topic, "FROM", -1)
    return dict(answer["records"][-1]["headers"])


def journey(node, headers):
    """The proxy calls `shop`, which puts a message. Its delivery calls `mailer`, which starts a
    flow. The flow appends a record and calls `bank`, which fails once. Returns the context of the
    record, and those that the services have received."""
    sites = [Site(node, name) for name in ("shop", "mailer", "bank")]
    shop, mailer, bank = backends = [site.add() for site in sites]
    run = os.urandom(4).hex()
    steps = definition(
        {"name": "log", "transaction": [["TOPIC.APPEND", "events", SECRET]]},
        {"name": "pay", "call": "bank", "path": f"/{SECRET}", "backoff": "10ms"},
    )

    def go_on(*command):
        def act(handler):
            given = context_of(handler.headers)
            poll(lambda: Http(node, **given).command(*command).status == 200, PATIENCE, command[0])
            handler.answer()

        return act

    shop.act = go_on("QUEUE.PUT", "orders", SECRET, "DEDUP", run)
    mailer.act = go_on("FLOW.START", "order", steps, "ID", run)
    bank.act = lambda handler: handler.answer(500 if len(bank.seen) == 1 else 200)
    surely(node, "TOPIC.CREATE", "events", "PARTITIONS", 1)
    for command in "QUEUE.LIST", "FLOW.LIST":  # they create the keyspaces
        surely(node, command)
    sites[0].route()
    sites[1].rule("delivery", "mail", {"service": "mailer", "queue": "orders"})
    with shop, mailer, bank:
        secrets = {"authorization": f"Bearer {SECRET}", "cookie": SECRET}
        sites[0].ask("POST", f"/{SECRET}?{SECRET}", SECRET, **secrets, **headers).ok()
        poll(lambda: len(bank.seen) == 2, PATIENCE, "the second attempt")
        assert ended(node, "order", run)["state"] == "completed"
    seen = [context_of(one.headers) for backend in backends for one in backend.seen]
    return context_of(last_record_headers(node, "events")), seen


def taken_headers(node, queue):
    (found,) = Http(node).call("QUEUE.TAKE", queue, "WAIT", 20_000)
    return json.loads(found["properties"]).get("headers", {})
