"""If the storage of backups fails, no backup is lost and no command reports a false result."""
import contextlib
import functools
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import time

import pytest
from _backup import Running, ask, done, refused, resp, write
from _cli import CHECK_FAILED, FAILED, REFUSED
from _clock import WallClock
from _cluster import ASTERIAS, run
from _store import EMPTY, LOST, READS, S3, SILENT, Proxy, WebDav, is_listing
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.together, pytest.mark.long]

DAY = 24 * 3600
LIVING = os.getpid()
SOAK = pytest.mark.soak("backup_store", shows="backups survive a store that fails at any request")
LONG = [pytest.param(kind, marks=SOAK) for kind in (S3, WebDav)]
also_long = pytest.mark.parametrize("store", [WebDav, *LONG], indirect=True)
only_long = pytest.mark.parametrize("store", LONG, indirect=True)


def files(directory):
    paths = (path for path in pathlib.Path(directory).rglob("*") if path.is_file())
    return {str(path.relative_to(directory)): path.read_bytes() for path in paths}


def ids(directory):
    return sorted(path.name for path in pathlib.Path(directory).glob("manifests/*[0-9]"))


def locks(directory):
    return sorted(path.name for path in pathlib.Path(directory).glob("locks/*[0-9]"))


@pytest.fixture(scope="module")
def cluster(start_shared, scratch_directory):
    """The directory `model` has three backups of it, of one chunk each. `kept` lacks the oldest."""
    started = start_shared(nodes=1)
    for value in range(3):
        write(started, ("SET", "key", value))
        done("backup", "model", *resp(started))
    shutil.copytree("model", "kept")
    done("backup", "prune", "kept", "--keep", 2)
    return started


@pytest.fixture(scope="module")
def stores(cluster):
    """A function that returns the Store of a kind of server, which starts at its first use."""
    with contextlib.ExitStack() as stack:

        @functools.cache
        def store_of(kind):
            stack.enter_context((server := kind()).serve())
            return Store(cluster, server)

        yield store_of


@pytest.fixture
def store(request, stores):
    return stores(getattr(request, "param", WebDav))


class Store:
    """Runs commands against a server of backups, through a proxy that injects faults."""

    def __init__(self, cluster, server):
        self.cluster, self.server = cluster, server
        self.names = (f"copy{i}" for i in itertools.count())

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
            ended = run(*before, far.target, *after, "--json", env=far.env | env, timeout=PATIENCE)
        result = json.loads(ended.stdout) | {"code": ended.returncode, "stderr": ended.stderr}
        copy = self.server.download(far.name)
        found = files(copy)
        for name, content in files(model).items() if model else ():
            assert found.get(name) == content, (name, result)
            assert not any(change.endswith(name) for change in far.changes), (name, result)
        if ids(copy):
            done("backup", "verify", copy)
        if not lies:
            self.judge(command, result, copy)
        return result

    def judge(self, command, result, copy):
        assert result["code"] not in (CHECK_FAILED, REFUSED), result
        new = sorted({*ids(copy)} - {*ids("model")})
        if result["code"]:
            assert not new or "It is not known" in result["error"], result
        elif command == "prune":
            assert {name for name in files(copy) if "locks/" not in name} == {*files("kept")}
        elif command == "verify":
            assert result["whole"] == ids("model")
        elif command == "list":
            assert [backup["id"] for backup in result["backups"]] == ids("model")
        elif command == "restore":
            assert ask(self.cluster, ("GET", "key")) == [b"2"]
        else:
            assert new == [result["id"]]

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
            except AssertionError as error:
                error.add_note(f"{fault} at {hit[:1]}")
                raise
            if not hit:
                assert first > 0 and result["code"] == 0, result
                return first


def failing(fault, pattern):
    """The requests that match the pattern get the fault."""
    return lambda request: fault if re.search(pattern, request) else None


@pytest.mark.parametrize("fault", [404, EMPTY])
def test_prune_deletes_nothing_that_is_needed_whichever_listing_fails(store, fault):
    store.sweep("prune", fault, lambda request: is_listing(request) and "manifests" in request)


def test_prune_names_all_damaged_backups_that_would_stay_and_deletes_nothing(cluster, tmp_path):
    directory = shutil.copytree("model", tmp_path / "damaged")
    for chunk in files("kept/chunks"):
        os.remove(directory / "chunks" / chunk)
    before, (whole, *damaged) = files(directory), ids(directory)
    for mode in (["--dry-run"], []):
        error = done("backup", "prune", directory, "--keep", 2, *mode, code=CHECK_FAILED)["error"]
        assert re.findall(r"backup (\S+) is damaged", error) == damaged
    assert files(directory) == before
    for one in damaged:
        done("backup", "prune", directory, "--id", one)
    assert done("backup", "verify", directory)["whole"] == [whole]
    (directory / f"locks/backup_{int(time.time())}_7_elsewhere").touch()
    refused(REFUSED, "a backup is running", "backup", "prune", directory, "--dry-run")


def test_a_prune_that_fails_midway_says_what_it_has_deleted(store):
    error = store.attempt("prune", failing(403, "^DELETE.*chunks/"))["error"]
    assert "The chosen backups are deleted, but not all unused chunks" in error


def test_verify_reports_no_damage_whichever_request_for_a_chunk_fails(store):
    store.sweep("verify", 404, lambda request: "chunks/" in request and request.startswith("GET"))
    for status in (403, 404, 500):
        assert store.attempt("verify", failing(status, "chunks/"))["code"] == FAILED


@also_long
def test_a_backup_keeps_the_header_of_a_directory_that_seems_to_be_new(store):
    puts = []

    def missing_until_the_second_put(request):
        puts.append(request.startswith("PUT"))
        return 404 if sum(puts) < 2 else None

    store.attempt("backup", missing_until_the_second_put, RCLONE_RETRIES="3")
    reads = "|".join((*READS, "LIST"))
    store.attempt("backup", failing(404, f"^({reads}).*(/|chunks|asterias-backups)$"))
    store.attempt("backup", failing(EMPTY, "^LIST "), lies=True)


@also_long
def test_verify_ends_if_the_store_refuses_many_chunks_or_does_not_answer(store, tmp_path):
    write(store.cluster, *[("SET", f"large{i}", bytes([i]) * 2**20) for i in range(40)])
    done("backup", tmp_path, *resp(store.cluster), "--rate", 0)
    write(store.cluster, ("FLUSHALL",))
    assert len(files(tmp_path / "chunks")) > 16, "too few chunks to stop all workers of rclone"
    with store.remote(failing(403, "chunks/"), tmp_path) as far:
        refused(FAILED, "403", "backup", "verify", far.target, env=far.env)
        far.fault = lambda request: None
        done("backup", "verify", far.target, env=far.env)
        far.fault = lambda request: SILENT
        words = ("backup", "verify", far.target, "--store-timeout", 1)
        refused(FAILED, "raise --store-timeout", *words, env=far.env)


def test_a_backup_is_reported_as_made_if_only_the_answer_to_its_last_write_is_lost(store):
    assert store.attempt("backup", failing(LOST, "^MOVE"))["code"] == 0


def test_a_refusal_of_s3_is_shown_with_its_cause_and_advice(store):
    with store.remote(lambda request: 403, model=None) as far:
        env = S3.environment(far.server_address[1])
        error = done("backup", far.target, *resp(store.cluster), env=env, code=FAILED)["error"]
    assert "AccessDenied: injected" in error and "no_check_bucket" in error


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT], ids=["SIGTERM", "SIGINT"])
def test_a_signal_deletes_the_lock_of_a_prune_that_waits_for_the_store(store, number):
    with store.remote(failing(SILENT, "manifests")) as far:
        with Running("backup", "prune", far.target, env=far.env) as command:
            poll(lambda: locks(store.server.download(far.name)), PATIENCE, "the lock")
            command.send_signal(number)
            assert command.wait(PATIENCE) == -number
        assert locks(store.server.download(far.name)) == []


def is_write(request):
    return not request.startswith((*READS, "LIST"))


SWEEPS = {
    "404": {"fault": 404},
    "403": {"fault": 403},
    "500": {"fault": 500},
    "an empty listing": {"fault": EMPTY, "chosen": is_listing},
    "404 for 12 requests": {"fault": 404, "length": 12, "RCLONE_RETRIES": "3"},
    "a lost answer": {"fault": LOST, "chosen": is_write},
}
READERS, WRITERS = ("verify", "list", "restore"), ("prune", "backup", "first backup")


@only_long
@pytest.mark.parametrize(
    "command, sweep",
    [*itertools.product(WRITERS, SWEEPS), *itertools.product(READERS, list(SWEEPS)[:-1])],
)
def test_no_backup_is_lost_whichever_request_fails(store, command, sweep):
    faults = store.sweep(command, **SWEEPS[sweep])
    print(f"figure: {type(store.server).__name__}, {command}, {sweep}: {faults} faults")


@only_long
@pytest.mark.parametrize("command", ["first backup", "backup"])
def test_a_key_that_may_not_delete_makes_backups_and_its_lock_stays(store, command):
    result = store.attempt(command, failing(403, "^DELETE"))
    assert result["code"] == 0 and "could not be deleted" in result["stderr"]


@pytest.mark.parametrize(
    "age, process, is_stale",
    [(0, "$$", True), (2 * DAY, LIVING, True), (-2 * DAY, LIVING, True), (0, LIVING, False)],
    ids=["own process ID, as in the next container", "old", "from the future", "living process"],
)
def test_a_stale_lock_is_removed_and_another_one_refuses(cluster, tmp_path, age, process, is_stale):
    directory = shutil.copytree("model", tmp_path / "locked")
    machine = f"{socket.gethostname()}-{os.stat('/proc/self/ns/pid').st_ino}"
    lock = f"{directory}/locks/prune_{int(time.time()) - age}_{process}_{machine}"
    backup = [ASTERIAS, "backup", directory, *resp(cluster)]
    ended = run("-c", f'echo > "{lock}" && exec "$@"', "sh", *backup, program="sh")
    assert (ended.returncode, len(locks(directory))) == ((0, 0) if is_stale else (REFUSED, 1))


def test_a_long_backup_renews_its_lock_and_fails_if_the_lock_is_taken_away(cluster):
    clock = WallClock(os.getcwd())
    env = os.environ | dict(word.split("=") for word in clock.prefix()[1:])
    os.mkfifo("passphrase")  # the backup waits for it, with the lock
    words = ("backup", "long", *resp(cluster), "--passphrase-file", "passphrase")
    with Running(*words, env=env) as command:
        with open("passphrase", "w", encoding="ascii") as pipe:
            (first,) = locks("long")
            clock.set(time.time() + 2 * 3600)
            (lock,) = poll(
                lambda: first not in locks("long") and locks("long"), PATIENCE, "a new lock"
            )
            os.remove(f"long/locks/{lock}")
            pipe.write("open sesame\n")
        assert "does not list the lock" in command.finish(FAILED)[1]
    assert ids("long") == []


def test_a_first_backup_that_waits_for_its_passphrase_keeps_the_header_of_a_faster_one(cluster):
    os.mkfifo("slow")
    words = ("backup", "raced", *resp(cluster))
    env = dict(os.environ, ASTERIAS_BACKUP_PASSPHRASE="open sesame")
    with Running(*words, "--passphrase-file", "slow") as slow:
        with open("slow", "w", encoding="ascii") as pipe:
            done(*words, env=env)
            pipe.write("open sesame\n")
        slow.finish()
    assert len(done("backup", "verify", "raced", env=env)["whole"]) == 2
