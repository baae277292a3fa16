"""Reads the feed of changes over HTTP."""
import urllib.parse

from _cluster import run
from _http import Http
from _tap import PATIENCE, poll


def page(node, **query):
    return Http(node).ask("GET", "/v1/feed?" + urllib.parse.urlencode(query))


def keep_history(cluster, *options, keyspace="default"):
    node = cluster.nodes[0]
    run("keyspace", "set", keyspace, *options, "--node", "%s:%d" % node.http, code=0)
    poll(lambda: page(node, keyspace=keyspace)["history"], PATIENCE, "the history is on")


def read(node, cursor, count, **query):
    """So many events, and the cursor behind them."""
    events = []
    while len(events) < count:
        answer = page(node, cursor=cursor, wait=20, limit=count - len(events), **query)
        if answer.status != 503:
            assert answer.ok()["events"], f"only {len(events)} of {count} events came"
            events += answer["events"]
            cursor = answer["cursor"]
    return events, cursor
