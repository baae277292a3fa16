#!/usr/bin/python3
"""Backups in a store that fails: nothing is lost, and no command reports what is not so.

    backup_store.py                         the requests that decide most fail in turn; locks
    backup_store.py webdav|s3 [COMMAND...]  every request fails in turn, in several ways
"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

from _backup import Running, ask, done, refused, resp, write
from _clock import WallClock
from _cluster import ASTERIAS, Cluster, run
from _store import EMPTY, LOST, READS, S3, SILENT, Proxy, WebDav, is_listing
from _tap import Claims, Failure, equal, expect, poll

FAILED, DAMAGED, REFUSED = 1, 4, 5
DAY = 24 * 3600
COMMANDS = ("prune", "backup", "first backup", "verify", "list", "restore")


def files(directory):
    paths = (path for path in pathlib.Path(directory).rglob("*") if path.is_file())
    return {str(path.relative_to(directory)): path.read_bytes() for path in paths}


def ids(directory):
    return sorted(path.name for path in pathlib.Path(directory).glob("manifests/*[0-9]"))


def locks(directory):
    return sorted(path.name for path in pathlib.Path(directory).glob("locks/*[0-9]"))


class World:
    """The directory `model` has three backups of one chunk each. `kept` lacks the oldest one."""

    def __init__(self, cluster, server):
        self.cluster, self.server = cluster, server
        self.names = (f"copy{i}" for i in itertools.count())
        for value in range(3):
            write(cluster, ("SET", "key", value))
            done("backup", "model", *resp(cluster))
        shutil.copytree("model", "kept")
        done("backup", "prune", "kept", "--keep", 2)

    @contextlib.contextmanager
    def remote(self, fault, model="model"):
        """A new copy of the model behind a proxy, which gets `name`, `target` and `env`."""
        with Proxy(self.server.port, fault) as proxy:
            proxy.name = next(self.names)
            proxy.target = f"rclone:far:bucket/{proxy.name}"
            proxy.env = self.server.environment(proxy.server_address[1])
            if model:
                self.server.upload(model, proxy.name)
            yield proxy

    def words(self, command):
        """Prepares the cluster, and returns the words before and after the directory."""
        if command == "restore":
            done("restore", "--cancel", *resp(self.cluster))
            write(self.cluster, ("FLUSHALL",))
            return ["restore"], resp(self.cluster)
        if command.endswith("backup"):
            write(self.cluster, ("SET", "key", "new"))
            return ["backup"], resp(self.cluster)
        return ["backup", command], ["--keep", 2] * (command == "prune")

    def attempt(self, command, fault, lies=False, **env):
        """Runs the command, and judges it. If the store lies, a reader cannot know the truth."""
        before, after = self.words(command)
        model = {"first backup": None, "prune": "kept"}.get(command, "model")
        with self.remote(fault, model and "model") as far:
            ended = run(*before, far.target, *after, "--json", env=far.env | env, timeout=120)
        result = json.loads(ended.stdout) | {"code": ended.returncode, "stderr": ended.stderr}
        copy = self.server.download(far.name)
        found = files(copy)
        for name, content in files(model).items() if model else ():
            expect(found.get(name) == content, f"{name} is lost: {result}")
            expect(not any(c.endswith(name) for c in far.changes), f"{name} was written: {result}")
        if ids(copy):
            done("backup", "verify", copy)
        if not lies:
            self.judge(command, result, copy)
        return result

    def judge(self, command, result, copy):
        expect(result["code"] not in (DAMAGED, REFUSED), f"a false report: {result}")
        new = sorted({*ids(copy)} - {*ids("model")})
        if result["code"]:
            expect(not new or "It is not known" in result["error"], f"it made {new}: {result}")
        elif command == "prune":
            equal({name for name in files(copy) if "locks/" not in name}, {*files("kept")}, "files")
        elif command == "verify":
            equal(result["whole"], ids("model"))
        elif command == "list":
            equal([backup["id"] for backup in result["backups"]], ids("model"))
        elif command == "restore":
            equal(ask(self.cluster, ("GET", "key")), [b"2"])
        else:
            equal(new, [result["id"]])

    def sweep(self, command, fault, chosen=lambda request: True, length=1, **env):
        """Each chosen request in turn is the first of `length` that fail. Returns their number."""
        for first in itertools.count():
            count, hit = itertools.count(), []

            def decide(request):
                if chosen(request) and first <= next(count) < first + length:
                    hit.append(request)
                    return fault
                return None

            try:
                result = self.attempt(command, decide, lies=fault == EMPTY, **env)
            except Failure as failure:
                raise Failure(f"{fault} at {hit[:1]}: {failure}") from None
            if not hit:
                expect(first > 0 and result["code"] == 0, f"without a fault: {result}")
                return first


def until_written(files_written):
    """404 for everything, until the client begins to write this number of further files."""
    left = [files_written]

    def decide(request):
        left[0] -= request.startswith("PUT")
        return 404 if left[0] >= 0 else None

    return decide


def hidden(word):
    """Reads that name this word fail with 404. Writes succeed."""
    return lambda r: 404 if r.startswith((*READS, "LIST")) and re.search(word, r) else None


def prune(w):
    """prune deletes nothing that is needed, whichever listing of the backups is 404 or empty"""
    for fault in (404, EMPTY):
        w.sweep("prune", fault, lambda r: is_listing(r) and "manifests" in r)


def verify(w):
    """verify reports no damage, whichever request for a chunk fails"""
    w.sweep("verify", 404, lambda request: "chunks/" in request and request.startswith("GET"))
    for status in (403, 404, 500):
        result = w.attempt("verify", lambda request: status if "chunks/" in request else None)
        equal(result["code"], FAILED, f"exit code after {status}")


def header(w):
    """a backup does not replace the header of a directory that seems to be new"""
    w.attempt("backup", until_written(1), RCLONE_RETRIES="3")
    w.attempt("backup", hidden(r"/$|chunks$|asterias-backups$"))
    w.attempt("backup", lambda request: EMPTY if is_listing(request) else None, lies=True)


def lost_answer(w):
    """a backup whose last write is done, but answered with an error, is reported as made"""
    result = w.attempt("backup", lambda request: LOST if request.startswith("MOVE") else None)
    equal(result["code"], 0, f"exit code ({result})")


def many_errors(w):
    """verify ends if the store refuses many chunks at once, and if it does not answer"""
    write(w.cluster, *[("SET", f"large{i}", bytes([i]) * 2**20) for i in range(40)])
    done("backup", "many", *resp(w.cluster), "--rate", 0)
    write(w.cluster, ("FLUSHALL",))
    expect(len(files("many/chunks")) > 16, "too few chunks to stop all workers of rclone")
    with w.remote(lambda request: 403 if "chunks/" in request else None, "many") as far:
        refused(FAILED, "403", "backup", "verify", far.target, env=far.env)
        far.fault = lambda request: None
        done("backup", "verify", far.target, env=far.env)
        far.fault = lambda request: SILENT
        words = ("backup", "verify", far.target, "--store-timeout", 1)
        refused(FAILED, "raise --store-timeout", *words, env=far.env)


def few_rights(w):
    """a refusal of S3 is shown with its cause and the way out"""
    with w.remote(lambda request: 403, model=None) as far:
        env = S3.environment(far.server_address[1])
        error = done("backup", far.target, *resp(w.cluster), env=env, code=FAILED)["error"]
    expect("AccessDenied: injected" in error and "no_check_bucket" in error, error)


def plant_lock(directory, age, process):
    """As a prune on this machine leaves it. The shell may replace `process`."""
    machine = f"{socket.gethostname()}-{os.stat('/proc/self/ns/pid').st_ino}"
    name = f"{directory}/locks/prune_{int(time.time()) - age}_{process}_{machine}"
    return ["sh", "-c", f'echo > "{name}" && exec "$@"', "sh"]


def stale_locks(w):
    """a lock is stale if it is a day old or has the own process ID, as in the next container"""
    shutil.copytree("model", "locked")
    backup = [ASTERIAS, "backup", "locked", *resp(w.cluster)]
    alive = os.getpid()
    cases = ((0, "$$", 0), (2 * DAY, alive, 0), (-2 * DAY, alive, 0), (0, alive, REFUSED))
    for age, process, code in cases:
        command = plant_lock("locked", age, process) + backup
        ended = subprocess.run(command, capture_output=True, timeout=60, check=False)
        equal((ended.returncode, len(locks("locked"))), (code, code > 0), f"{age}, {process}")


def signals(w):
    """SIGTERM and SIGINT delete the lock of a prune that waits for the store"""
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell may have it ignored
    for number in (signal.SIGTERM, signal.SIGINT):
        with w.remote(lambda request: SILENT if "manifests" in request else None) as far:
            with Running("backup", "prune", far.target, env=far.env) as command:
                poll(lambda: locks(w.server.download(far.name)), 60, "the lock")
                command.send_signal(number)
                equal(command.wait(60), -number, "exit code")
            equal(locks(w.server.download(far.name)), [])


def long_backup(w):
    """a long backup renews its lock, and makes no backup if the lock was taken from it"""
    clock = WallClock(os.getcwd())
    env = os.environ | dict(word.split("=") for word in clock.prefix()[1:])
    os.mkfifo("passphrase")  # the backup waits for it, with the lock
    words = ("backup", "long", *resp(w.cluster), "--passphrase-file", "passphrase")
    with Running(*words, env=env) as command, open("passphrase", "w", encoding="ascii") as pipe:
        first = locks("long")
        equal(len(first), 1, "locks")
        clock.set(time.time() + 2 * 3600)
        (lock,) = poll(lambda: first[0] not in locks("long") and locks("long"), 60, "a new lock")
        os.remove(f"long/locks/{lock}")
        pipe.write("open sesame\n")
        pipe.close()
        expect("does not list the lock" in command.finish(FAILED)[1], "no reason")
    equal(ids("long"), [])


def two_first_backups(w):
    """a first backup that waits for its passphrase does not replace the header of a faster one"""
    os.mkfifo("slow")
    words = ("backup", "raced", *resp(w.cluster))
    env = dict(os.environ, ASTERIAS_BACKUP_PASSPHRASE="open sesame")
    with Running(*words, "--passphrase-file", "slow") as slow:
        with open("slow", "w", encoding="ascii") as pipe:
            done(*words, env=env)
            pipe.write("open sesame\n")
        slow.finish()
    equal(len(done("backup", "verify", "raced", env=env)["whole"]), 2, "whole backups")


def every_request(claims, w, commands):
    def writes(request):
        return not request.startswith((*READS, "LIST"))

    ways = {
        "404": (404,),
        "403": (403,),
        "500": (500,),
        "an empty listing": (EMPTY, is_listing),
        "404 for 12 requests": (404, lambda request: True, 12),
    }
    for command in commands:
        more = {"a lost answer": (LOST, writes)} if command.endswith(("prune", "backup")) else {}
        for text, way in (ways | more).items():
            with claims.claim(f"{command}: {text}, at each request in turn"):
                retries = {"RCLONE_RETRIES": "3"} if len(way) == 3 else {}
                print(f"  {w.sweep(command, *way, **retries)} faults")


def without_deletion(w):
    """a key that may not delete makes backups, and is told that its lock stays"""
    for command in ("first backup", "backup"):
        result = w.attempt(command, lambda request: 403 if request.startswith("DELETE") else None)
        expect(result["code"] == 0 and "could not be deleted" in result["stderr"], f"{result}")


def main():
    claims = Claims()
    directory = tempfile.mkdtemp(prefix="asterias-test-")
    os.chdir(directory)
    server = {"webdav": WebDav, "s3": S3}[sys.argv[1]]() if sys.argv[1:] else WebDav()
    with Cluster(nodes=1) as cluster, server.serve():
        world = World(cluster, server)
        if sys.argv[1:]:
            claims.run([header, many_errors, without_deletion], world)
            every_request(claims, world, sys.argv[2:] or COMMANDS)
        else:
            claims.run([prune, verify, header, lost_answer, many_errors, few_rights], world)
            claims.run([stale_locks, signals, long_backup, two_first_backups], world)
    shutil.rmtree(directory)
    claims.end()


if __name__ == "__main__":
    main()
