#!/usr/bin/python3
"""The dashboard in Chromium. This starts the clusters; the claims are in tests/browser.

    dashboard.py [--screenshots DIRECTORY] [--from-disk] [--only TEXT]

--screenshots docs/images makes the pictures of the README. --from-disk takes the page from
src/edge/dashboard/page instead of the program, which saves building it.
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

from _cluster import ASTERIAS, ROOT, Cluster, free_ports, run

PASSWORD = "pass:wörd"


class Locked(Cluster):
    def answers(self, node, key="ready"):
        return node.status()  # the Redis port would ask for a password


def users_file(directory):
    hashed = run("user", "hash", input=PASSWORD + "\n").stdout.split('"')[-2]
    file = pathlib.Path(directory, "users.toml")
    file.write_text(f'read-only-users = "guest"\n[users]\nann = "{hashed}"\nguest = "{hashed}"\n')
    return str(file)


def port_flags(ports):
    doors = ("resp", "http", "peer", "dashboard")
    return [f"--{door}-port={port}" for door, port in zip(doors, ports)]


def main():
    with tempfile.TemporaryDirectory(prefix="asterias-test-") as directory:
        etcd, *ports = free_ports(13)[::3]
        command = [ASTERIAS, "dev", "--nodes=3", f"--data={directory}/dev", *port_flags(ports)]
        command.append(f"--etcd-port={etcd}")
        steady = {**os.environ, "ASTERIAS_BALANCE": "repair"}  # only the claims move leaders
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=steady) as dev:
            try:
                first = next(line for line in dev.stdout if "127.0.0.1" in line)
                with Locked(1, options=["--config", users_file(directory)]) as locked:
                    places = {
                        "dev": first.split()[1],
                        "nodes": [f"http://127.0.0.1:{ports[1] + i}/" for i in range(3)],
                        "locked": "http://{}:{}/".format(*locked.nodes[0].http),
                        "join": [ASTERIAS, "serve", f"--data={directory}/joined", "--zone=east",
                                 f"--join=127.0.0.1:{ports[2]}", *port_flags(free_ports(3))],
                        "password": PASSWORD,
                        "etcd": f"http://127.0.0.1:{etcd}/v3/",
                    }
                    script = ROOT / "tests/browser/run.js"
                    code = subprocess.call(["node", script, json.dumps(places), *sys.argv[1:]])
            finally:
                dev.terminate()
        print("not ok" if dev.returncode else "ok", "asterias dev ends in order after the faults")
    sys.exit(code or dev.returncode)


if __name__ == "__main__":
    main()
