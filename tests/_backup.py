"""Commands with JSON output, and the content of a cluster, for the tests of backups."""
import json
import subprocess

from _background import Child
from _cluster import ASTERIAS, run
from _released import ask_all, value_of
from _resp import Error
from _tap import PATIENCE


def done(*words, code=0, **keywords):
    """The JSON of a command that ends with this exit code."""
    ended = run(*words, "--json", **keywords)
    assert ended.returncode == code, f"exit code of {words[:2]} ({ended.stderr})"
    return json.loads(ended.stdout)


def refused(code, text, *words, **keywords):
    error = done(*words, code=code, **keywords)["error"]
    assert text in error, f"{words[:2]}: no '{text}' in: {error}"


def resp(cluster):
    return "--node", cluster.endpoints()


def http(cluster):
    return "--node-address", "%s:%d" % cluster.running()[0].http


class Running(Child):
    """A command in the background, which ends with the block."""

    def __init__(self, *words, env=None):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        program = ["env", "--default-signal=INT", ASTERIAS]  # a shell may have it ignored
        super().__init__([*program, *map(str, words), "--json"], env=env, **pipes)

    def finish(self, code=0):
        """Its JSON, and its standard error."""
        out, errors = self.communicate(timeout=PATIENCE)
        assert self.returncode == code, f"exit code ({errors})"
        return json.loads(out), errors


def ask(cluster, *commands):
    with cluster.running()[0].resp_client(PATIENCE) as client:
        return ask_all(client, commands)


def write(cluster, *commands):
    errors = [reply for reply in ask(cluster, *commands) if isinstance(reply, Error)]
    assert not errors, f"refused: {errors[:1]}"


def content_of(cluster, prefix=""):
    """{(database, key without the prefix): (value, deadline)}, as a client reads it."""
    found = {}
    with cluster.running()[0].resp_client(PATIENCE) as client:
        for database in range(16):
            client.call("SELECT", database)
            keys = client.call("KEYS", prefix + "*")
            values = ask_all(client, [("GET", key) for key in keys])
            deadlines = ask_all(client, [("PEXPIRETIME", key) for key in keys])
            for key, value, deadline in zip(keys, values, deadlines):
                value = value_of(client, key) if isinstance(value, Error) else value
                found[database, key[len(prefix) :]] = value, deadline
    return found


def same(found, wanted):
    assert wanted, "there is nothing to compare"
    assert [key for key in found | wanted if found.get(key) != wanted.get(key)] == [], "keys differ"
