#!/usr/bin/python3
"""What programs and scripts written against a released version rely on is still there: commands and
flags of the command line, settings, Redis commands, HTTP pages with the fields of their JSON, and
metrics. New things may come, and nothing that is listed may go.

    compat_surface.py                       compares with every list in tests/released
    compat_surface.py write LIST.json       lists what the program at hand has ($ASTERIAS)
"""
import json
import re
import sys
import urllib.error

from _cluster import Cluster, fetch, run
from _released import FOLDER, ask_all
from _resp import Error
from _tap import Claims, expect

PAGES = (
    "/livez /readyz /health /metrics /status /v1/why /v1/nodes /v1/keyspace /v1/replica "
    "/v1/node /v1/config /v1/upgrade /v1/whoami /v1/kv"
).split()


def command_line():
    """Names of commands and flags, each behind the commands that lead to it."""
    found = set()
    for command in json.loads(run("help", "--json").stdout)["commands"]:
        path = command["path"]
        flags = [name for option in command["options"] for name in option["names"]]
        if path == ["sim"]:  # it reads its own command line
            flags = re.findall(r"^\s+(?:-\w,\s*)?(--[a-z-]+)", run("sim", "--help").stdout, re.M)
        found |= {" ".join(path)} | {" ".join([*path, f]) for f in flags if f.startswith("--")}
    return found - {""}


def redis_commands(node):
    """Names of the commands that are served. Each is sent alone, and only if it needs an argument:
    the answer is an error of usage, and nothing happens."""
    served = set()
    with node.resp_client() as client:
        names = [
            name.decode().lower() for name in client.call("COMMAND", "LIST") if b"|" not in name
        ]
        rows = client.call("COMMAND", "INFO", *names)
    for name, row in zip(names, rows):
        if row and abs(row[1]) > 1:
            with node.resp_client() as client:
                (answer,) = ask_all(client, [(name,)])
            if isinstance(answer, Error) and "not supported" in str(answer):
                continue
        served.add(name)
    return served


def fields(value, path):
    """Paths of all fields of a JSON text."""
    if isinstance(value, dict):
        return {
            found
            for name, inner in value.items()
            for found in {f"{path}.{name}"} | fields(inner, f"{path}.{name}")
        }
    if isinstance(value, list):
        return {found for inner in value for found in fields(inner, path + "[]")}
    return set()


def pages(node):
    found = set()
    for page in PAGES:
        try:
            text = fetch(node.http, page, 10)
        except urllib.error.HTTPError as error:
            if error.code != 404:
                found.add(page)
            continue
        found.add(page)
        if text.startswith("{"):
            found |= fields(json.loads(text), page)
    return found


def surface(node):
    return {
        "command line": command_line(),
        "settings": set(json.loads(run("config", "--json").stdout)["settings"]),
        "redis commands": redis_commands(node),
        "http": pages(node),
        "metrics": set(re.findall(r"^# TYPE (\S+)", fetch(node.http, "/metrics"), re.M)),
    }


def main():
    claims = Claims()
    with Cluster() as cluster:
        # Only a leader lists its peers in /status, so all nodes are asked for their pages.
        now = surface(cluster.nodes[0])
        for node in (cluster.leader(), *cluster.nodes):
            now["http"] |= pages(node)
        if sys.argv[1:2] == ["write"]:
            with open(sys.argv[2], "w", encoding="utf-8") as file:
                json.dump({part: sorted(names) for part, names in now.items()}, file, indent=1)
                file.write("\n")
            return
        for path in sorted(FOLDER.glob("surface-*.json")):
            for part, names in json.loads(path.read_text()).items():
                with claims.claim(f"{path.stem}: {part}: all {len(names)} are there"):
                    gone = [name for name in names if name not in now[part]]
                    expect(not gone, f"{len(gone)} are gone: {', '.join(gone)}")
    claims.end()


if __name__ == "__main__":
    main()
