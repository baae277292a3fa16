"""The names that users of a release rely on: commands, flags, settings, Redis commands, HTTP pages
with their JSON fields, and metrics. This writes those of $ASTERIAS for tests/released:

    /usr/bin/python3 tests/_surface.py > LIST.json
"""
import json
import re

from _cluster import Cluster, fetch, run
from _http import Http
from _resp import Error, attempt

PAGES = (
    "/livez /readyz /health /metrics /status /v1/why /v1/nodes /v1/keyspace /v1/replica "
    "/v1/node /v1/config /v1/upgrade /v1/whoami /v1/kv"
).split()


def command_line():
    """Returns each command, and each flag behind its command."""
    found = set()
    for command in json.loads(run("help", "--json").stdout)["commands"]:
        path = command["path"]
        flags = [name for option in command["options"] for name in option["names"]]
        if path == ["sim"]:  # it reads its own command line
            flags = re.findall(r"^\s+(?:-\w,\s*)?(--[a-z-]+)", run("sim", "--help").stdout, re.M)
        found |= {" ".join(path)} | {" ".join([*path, f]) for f in flags if f.startswith("--")}
    return found - {""}


def redis_commands(node):
    """Yields the served commands. One that needs arguments is tried without, so nothing runs."""
    with node.resp_client() as client:
        names = [one.decode().lower() for one in client.call("COMMAND", "LIST") if b"|" not in one]
        rows = client.call("COMMAND", "INFO", *names)
    for name, row in zip(names, rows):
        if row and abs(row[1]) > 1:
            with node.resp_client() as client:
                reply = attempt(client, name)
            if isinstance(reply, Error) and "not supported" in str(reply):
                continue
        yield name


def fields(value, path=""):
    """Returns the paths of all fields of a JSON value."""
    if isinstance(value, dict):
        named = {f"{path}.{name}": inner for name, inner in value.items()}
        return set(named).union(*(fields(inner, name) for name, inner in named.items()))
    if isinstance(value, list):
        return {found for inner in value for found in fields(inner, path + "[]")}
    return set()


def pages(node):
    for page in PAGES:
        answer = Http(node).ask("GET", page)
        if answer.status != 404:
            yield page
        if answer.status == 200 and answer.body.startswith(b"{"):
            yield from fields(json.loads(answer.body), page)


def surface(cluster):
    node = cluster.nodes[0]
    return {
        "command line": command_line(),
        "settings": set(json.loads(run("config", "--json").stdout)["settings"]),
        "redis commands": set(redis_commands(node)),
        # Only a leader lists its peers in /status.
        "http": {name for each in (cluster.leader(), *cluster.nodes) for name in pages(each)},
        "metrics": set(re.findall(r"^# TYPE (\S+)", fetch(node.http, "/metrics"), re.M)),
    }


if __name__ == "__main__":
    with Cluster() as running:
        print(json.dumps(surface(running), default=sorted, indent=1))
