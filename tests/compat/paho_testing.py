#!/usr/bin/python3
"""usage: ./dev compat paho-testing=CHECKOUT [NAME=VALUE...]

Runs client_test.py and client_test5.py of Eclipse's MQTT interoperability tests against $ASTERIAS,
in a network namespace that has only loopback. CHECKOUT is eclipse/paho.mqtt.testing at the commit
9d7bb80. Each test runs in its own process, so a failed test leaves no connection to the next one.

  against=mosquitto  test the installed Mosquitto instead
  only=REGEX         only the tests whose name matches
  nodes=N            the size of the cluster (3)

The output of the tests goes to build/compat/paho-testing-BROKER. The exit code is 1 if a test fails
with Asterias, and EXPLAINED does not say why. A run of all tests against three nodes writes its
figures into docs/compatibility.md.
"""
import contextlib
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent))

import _sandbox
from _background import Child
from _cluster import HOST, ROOT, Cluster, free_ports
from _mqtt import eventually
from _table import record

UNITS, TOTAL, TEST_SECONDS = ("client_test", "client_test5"), 37, 90
EXPLAINED = {
    "client_test5.test_subscribe_failure": "It expects the code 0x80, and gets 0x87.",
}
# These tests expect a broker with certain settings, which would fail other tests.
SETTINGS = {"test_server_keep_alive": "keep-alive", "test_subscribe_failure": "rights"}
# The files read their address only as programs, and client_test.py then passes it on to unittest.
LAUNCHER = """
import runpy, sys, unittest
unit, test, host, port = sys.argv[1:]
def main():
    sys.modules["__main__"].__dict__.update(host=host, port=int(port))
    run(argv=[unit, "Test." + test])
run, unittest.main, sys.argv = unittest.main, main, [unit]
runpy.run_path(unit + ".py", run_name="__main__")
"""


@contextlib.contextmanager
def asterias(setting, nodes, _folder):
    options = ["--mqtt-keep-alive-max", "60s"] if setting == "keep-alive" else []
    with Cluster(nodes=nodes, mqtt=True, options=options) as cluster:
        node = cluster.nodes[0]
        eventually(node.mqtt).leave()
        if setting == "rights":  # the forbidden filter is test/nosubscribe
            with node.resp_client() as client:
                assert client.call("ACL", "SETUSER", "default", "resetchannels", "&[^t]*") == "OK"
        yield node.mqtt
        cluster.expect_alive()


@contextlib.contextmanager
def mosquitto(setting, _nodes, folder):
    """Its files of rules cannot refuse a subscription."""
    address, path = (HOST, free_ports(1)[0]), folder / "mosquitto.conf"
    lines = [f"listener {address[1]} {HOST}", "allow_anonymous true", "user root"]
    path.write_text("\n".join(lines + ["max_keepalive 60"] * (setting == "keep-alive")) + "\n")
    with Child(["/usr/sbin/mosquitto", "-c", str(path)], stderr=subprocess.DEVNULL):
        eventually(address).leave()
        yield address


def tests_in(suite):
    for unit in UNITS:
        for test in re.findall(r"^ +def (test\w+)\(", (suite / f"{unit}.py").read_text(), re.M):
            yield unit, test


def passes(suite, unit, test, address, folder):
    command = [sys.executable, "-B", "-c", LAUNCHER, unit, test, *map(str, address)]
    with (folder / f"{unit}.{test}.log").open("w") as log:
        with Child(command, cwd=suite, stdout=log, stderr=log) as child:
            with contextlib.suppress(subprocess.TimeoutExpired):
                return child.wait(TEST_SECONDS) == 0
    return False


def options(arguments):
    found = {"paho-testing": "", "against": "asterias", "only": "", "nodes": "3"}
    for name, _, value in (argument.partition("=") for argument in arguments):
        if name not in found:
            sys.exit(__doc__)
        found[name] = value
    if found["against"] not in ("asterias", "mosquitto") or not found["nodes"].isdigit():
        sys.exit(__doc__)
    if not pathlib.Path(found["paho-testing"], "interoperability/client_test5.py").exists():
        sys.exit(f"there is no {found['paho-testing']}/interoperability\n\n{__doc__}")
    return found


def main():
    found = options(sys.argv[1:])
    suite = pathlib.Path(found["paho-testing"], "interoperability")
    is_ours = found["against"] == "asterias"
    try:
        _sandbox.enter()
    except _sandbox.Unavailable as error:
        sys.exit(f"the tests need a network namespace: {error}")
    folder = ROOT / f"build/compat/paho-testing-{found['against']}"
    folder.mkdir(parents=True, exist_ok=True)
    chosen = [one for one in tests_in(suite) if re.search(found["only"], ".".join(one))]
    failed = []
    for setting in sorted({SETTINGS.get(test, "") for _, test in chosen}):
        with (asterias if is_ours else mosquitto)(setting, int(found["nodes"]), folder) as address:
            for unit, test in (one for one in chosen if SETTINGS.get(one[1], "") == setting):
                if not passes(suite, unit, test, address, folder):
                    failed.append(f"{unit}.{test}")
                    print("failed", failed[-1], EXPLAINED.get(failed[-1], ""), flush=True)
    print(f"paho.mqtt.testing: {len(chosen) - len(failed)} of {len(chosen)} passed; see {folder}")
    if is_ours and len(chosen) == TOTAL and found["nodes"] == "3":
        record(ROOT / "docs/compatibility.md", "paho.mqtt.testing", TOTAL - len(failed), TOTAL)
    if is_ours and set(failed) - set(EXPLAINED):
        sys.exit("some failures are not explained")


if __name__ == "__main__":
    main()
