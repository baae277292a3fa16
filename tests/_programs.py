"""What the tests of programs share."""
import json
import subprocess

import pytest
from _cluster import ASTERIAS, run
from _locks import surely
from _tap import PATIENCE, poll
from _usage import paths_in

# Programs that yield the processor would starve on a busy machine.
JOBS = ["--jobs", "--jobs-nice", "0", "--jobs-memory", "2GiB"]


def lacks_sandbox():
    probe = ["bwrap", "--unshare-all", "--ro-bind", "/", "/", "--proc", "/proc", "true"]
    try:
        return subprocess.run(probe, capture_output=True, check=False).returncode != 0
    except FileNotFoundError:
        return True


needs_sandbox = pytest.mark.skipif(lacks_sandbox(), reason="bubblewrap does not work here")


def words_for(node, verb, *words):
    return [*verb.split(), "--node", "%s:%d" % node.resp, *map(str, words)]


def job(node, verb, *words, code=0, **keywords):
    done = run(*words_for(node, verb, *words), timeout=PATIENCE, **keywords)
    assert code is None or done.returncode == code, done.stdout[-999:] + done.stderr
    return done


def begin(node, verb, *words):
    return subprocess.Popen([ASTERIAS, *words_for(node, verb, *words)], stdout=subprocess.PIPE)


def show(node, name):
    return json.loads(surely(node, "JOB.SHOW", name))


def until(node, name, holds):
    return poll(lambda: holds(now := show(node, name)) and now, PATIENCE, f"the state of {name}")


def nodes_in(program, state):
    return sorted(copy["node"] for copy in program["copies"] if copy["state"] == state)


def processes_with(word):
    """The processes of this machine that have the word among their arguments."""
    found = []
    for path in paths_in("/proc", "[0-9]*/cmdline"):
        try:
            found += [path.parent.name] if word.encode() in path.read_bytes().split(b"\0") else []
        except OSError:
            continue
    return found
