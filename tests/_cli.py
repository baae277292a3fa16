"""The command line: its exit codes, and ways to run it and to check its output."""
import functools
import json
import subprocess

from _cluster import ASTERIAS, HOST, free_ports, run
from _tap import PATIENCE, poll

DONE, FAILED, USAGE, UNREACHABLE, CHECK_FAILED, REFUSED = range(6)


def line_of(node, *words):
    words = [*map(str, words)]
    end = words.index("--") if "--" in words else len(words)
    at = ["--node", "%s:%d" % node.resp, *getattr(node, "login_options", ())]
    return [ASTERIAS, *words[:end], *at, *words[end:]]


def finished(node, *words, stdin=b"", **keywords):
    line = line_of(node, *words)
    return subprocess.run(line, input=stdin, capture_output=True, timeout=PATIENCE, **keywords)


def printed(node, *words, code=DONE, **keywords):
    """Standard output, or standard error if the command has to fail."""
    done = finished(node, *words, **keywords)
    assert done.returncode == code, done
    return done.stderr if code else done.stdout


def asterias(node, *words, **keywords):
    """The same as text."""
    return printed(node, *words, **keywords).decode(errors="surrogateescape")


def told(node, *words, code=DONE, **keywords):
    done = finished(node, *words, "--json", **keywords)
    assert done.returncode == code, done
    return json.loads(done.stdout)


def await_why(node, code, *parts):
    """Waits until `asterias why` ends with this exit code and prints all the parts."""

    def is_reported():
        done = finished(node, "why")
        return done.returncode == code and all(part in done.stdout.decode() for part in parts)

    poll(is_reported, PATIENCE, f"exit code {code} of why, with {parts}")


def assert_contains(text, *parts):
    assert [part for part in parts if str(part) not in text] == [], text


def assert_ended(done, code, *parts):
    """Checks the exit code of a finished command, and these parts of its standard error."""
    assert done.returncode == code, done
    assert_contains(done.stderr, *parts)
    assert "Traceback" not in done.stderr and "CHECK" not in done.stderr


def unused_address():
    return f"{HOST}:{free_ports(1)[0]}"


def port_flags(nodes=1):
    """Returns flags with free ports for `serve` or `dev`, and these ports: Redis, HTTP, peer."""
    ports = free_ports(3 * nodes)[::nodes]
    return [f"--{name}-port={port}" for name, port in zip(("resp", "http", "peer"), ports)], ports


class Background(subprocess.Popen):
    """A command whose output is read as it comes. The end of the `with` block stops it."""

    def __init__(self, *words, **keywords):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        super().__init__([ASTERIAS, *map(str, words)], **pipes | keywords)

    def __exit__(self, *error):
        try:
            if self.poll() is None:
                self.terminate()
                self.communicate(timeout=PATIENCE)
        finally:
            self.kill()
            super().__exit__(*error)

    def next_json(self):
        return json.loads(self.stdout.readline())


@functools.cache
def command_tree():
    return json.loads(run("help", "--json").stdout)


def leaves():
    """Maps the words of each command that has no subcommands to its description."""
    return {tuple(each["path"]): each for each in command_tree()["commands"] if each["leaf"]}
