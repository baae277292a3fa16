#!/usr/bin/python3
"""asterias backup and asterias restore, with real nodes that serve, change and are killed.

    backup.py                   all claims
    backup.py write FILE.tar    makes backups for tests/released with the program at hand
"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import threading
import urllib.request

from _backup import Running, ask, content_of, done, http, refused, resp, same, write
from _clock import WallClock
from _cluster import HOST, Cluster, fetch_json, free_ports, port_is_free, run
from _released import FOLDER, Released, archives, clusters_in, content, differences
from _released_keys import DEADLINE, REQUEST, YEAR, collections, expired
from _tap import Claims, equal, expect, poll
from _tls import Sealed

FAILED, USAGE, DAMAGED, REFUSED = 1, 2, 4, 5
SLOW = ("--rate", "3MiB")
SECRET = dict(os.environ, ASTERIAS_BACKUP_PASSPHRASE="open sesame")


def fill(cluster):
    """Every type, small and large. The backups in tests/released hold this, so it stays."""
    write(cluster, REQUEST, ("SET", "", ""), ("SET", b"\xff\0\r\n", b"\0"))
    write(cluster, ("SELECT", 15), *collections(0)[0])
    write(cluster, ("RPUSH", "cart:long", "", "x" * 300_000), ("SETRANGE", "holes", 900_000, "x"))


def fill_much(cluster, prefix):
    prng = random.Random(prefix)
    write(cluster, *[("SET", f"{prefix}{i}", prng.randbytes(5000)) for i in range(500)])
    write(cluster, ("SET", f"{prefix}large", prng.randbytes(1_500_000)))


def chunks(directory):
    return sorted(pathlib.Path(directory).glob("chunks/*/*[0-9]"))


def views(cluster):
    return sum(node.metric("asterias_group_backup_views") for node in cluster.running())


def loaded(cluster, name):
    """The position of the unfinished restore of a keyspace."""
    for keyspace in done("keyspace", "list", *http(cluster))["keyspaces"]:
        if keyspace["name"] == name and keyspace["settled"]:
            return ask(cluster, ("ASTERIAS.RESTORE", keyspace["id"], 2**60, b"\1\0\0\0"))[0][1]
    return 0


def loading(cluster, key):
    return str(ask(cluster, ("EXISTS", key))[0]).startswith("LOADING")


@contextlib.contextmanager
def backup_midway(cluster, directory):
    """A backup into a new directory, stopped after its first chunk."""
    with Running("backup", directory, *resp(cluster), *SLOW) as backup:
        poll(lambda: chunks(directory), 60, "a chunk")
        backup.send_signal(signal.SIGSTOP)
        yield backup


@contextlib.contextmanager
def restore_midway(cluster, name, *words):
    """A restore that has loaded a further part of this keyspace."""
    before = loaded(cluster, name)
    with Running("restore", *words, *resp(cluster), *SLOW) as restore:
        poll(lambda: loaded(cluster, name) > before, 60, "progress")
        yield restore


def restored(*words, **keywords):
    with Cluster(nodes=1, keyspaces=["cart"]) as new:
        done("restore", *words, *resp(new), **keywords)
        return content_of(new)


def killed_backup(source):
    """a backup that is killed leaves no backup, and prune deletes its files, but not before"""
    with backup_midway(source, "killed"):
        expect(views(source) > 0, "no view is counted")
        refused(REFUSED, "a backup is running", "backup", "prune", "killed")
    equal(done("backup", "list", "killed")["backups"], [])
    refused(USAGE, "no complete backup", "restore", "killed", *resp(source))
    left = chunks("killed")
    done("backup", "prune", "killed")
    equal(chunks("killed"), left, "chunks in a directory that shows no backup")
    with Cluster(nodes=1) as empty:
        done("backup", "killed", *resp(empty))
    done("backup", "prune", "killed")
    equal(chunks("killed"), [])


def round_trip(source):
    """three nodes are restored into one: types, deadlines, settings, numbered requests"""
    done("keyspace", "set", "cart", "--bytes-max", "1GiB", "--evict", "--copies", 3, *http(source))
    done("config", "set", "command-timeout", "7s", *http(source))
    wanted = content_of(source)
    equal(done("backup", "all", *resp(source))["keys"], len(wanted))
    new = Cluster(nodes=1, shards=2)
    clock = WallClock(new.directory)
    new.nodes[0].prefix = clock.prefix()
    with new:
        (note,) = done("restore", "all", *resp(new))["notes"]
        expect("cart had 3 replicas" in note, note)
        config = fetch_json(new.nodes[0].http, "/v1/config", 10)
        equal(config["settings"], {"command-timeout": "7s"})
        same(content_of(new), wanted)
        equal(ask(new, REQUEST, ("DBSIZE",)), [1, *ask(source, ("DBSIZE",))])
        cart = done("keyspace", "list", *http(new))["keyspaces"][1]
        equal((cart["name"], cart["bytes_max"], cart["evict"]), ("cart", 2**30, True))
        clock.set((DEADLINE + YEAR) / 1000)
        poll(lambda: expired(new) == 20, 60, "expiry of keys that no client reads")
        write(new, ("FLUSHALL",))
        done("restore", "all", *resp(new))
        poll(lambda: expired(new) == 40, 60, "expiry of keys that were restored too late")


def replaced_results(_source):
    """a restore replaces the results of requests, also by none; a refused one keeps them"""
    first, second = [("ASTERIAS.REQUEST", name, 1, "INCR", "sold") for name in ("first", "second")]
    with Cluster(nodes=1) as new:
        done("backup", "of-nothing", *resp(new))
        equal(ask(new, first), [1])
        done("backup", "of-first", *resp(new))
        equal(ask(new, second), [2])
        refused(REFUSED, "holds keys", "restore", "of-first", *resp(new))
        equal(ask(new, second, ("GET", "sold")), [2, b"2"], "after a refusal")
        for name, sold in (("of-first", b"1"), ("of-nothing", None)):
            write(new, ("FLUSHALL",))
            done("restore", name, *resp(new))
            equal(ask(new, ("GET", "sold")), [sold], name)
            equal(ask(new, first, second, ("GET", "sold")), [1, 2, b"2"], name)


def increments(source):
    """a backup writes only what has changed, and prune keeps what the others need"""
    first = done("backup", "steps", *resp(source))
    expect(done("backup", "steps", *resp(source))["written_bytes"] < 2000, "nothing has changed")
    write(source, ("DEL", "key1"))
    last = done("backup", "steps", *resp(source))
    expect(2000 < last["written_bytes"] < first["written_bytes"] / 4, f"{first}, {last}")
    before = chunks("steps")
    equal(done("backup", "prune", "steps", "--keep-days", 1)["deleted"], [])
    equal(len(done("backup", "prune", "steps", "--keep", 1, "--dry-run")["deleted"]), 2)
    equal(chunks("steps"), before)
    done("backup", "prune", "steps", "--keep", 1)
    expect(len(chunks("steps")) < len(before), "no chunk was deleted")
    equal(done("backup", "verify", "steps")["whole"], [last["id"]])


def one_moment(source):
    """under writes, a keyspace is saved at one moment, with all that was acknowledged before"""
    keys, acknowledged, stop = ("a", "key250-", "z"), [], threading.Event()

    def count():
        for i in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            write(source, ("MSET", *[word for key in keys for word in (key, i)]))
            acknowledged.append(i)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(count)
        try:
            before = poll(lambda: acknowledged, 30, "a write")[-1]
            done("backup", "moment", *resp(source))
        finally:
            stop.set()
        writer.result()
    found = restored("moment")
    values = {int(found[0, key.encode()][0]) for key in keys}
    expect(len(values) == 1 and before <= min(values) < acknowledged[-1], f"{before}: {values}")


def damage(source):
    """damage is named, a half-restored cluster does not serve, and --cancel empties it"""
    done("backup", "damaged", *resp(source))
    victim = chunks("damaged")[0]
    with victim.open("r+b") as file:
        file.seek(100)
        file.write(b"damage")
    (problem,) = done("backup", "verify", "damaged", code=DAMAGED)["problems"]
    expect(victim.name in problem, problem)
    with Cluster(nodes=1, keyspaces=["cart"]) as new:
        refused(DAMAGED, victim.name, "restore", "damaged", *resp(new))
        expect(loading(new, "key") and loading(new, "cart:1"), "it serves")
        refused(REFUSED, "another restore", "restore", "all", *resp(new))
        refused(FAILED, "is not finished", "backup", "of-half", *resp(new))
        equal(done("restore", "--cancel", *resp(new))["cancelled"], ["default", "cart"])
        victim.unlink()
        refused(DAMAGED, "missing", "restore", "damaged", *resp(new))
        equal(content_of(new), {})
    done("backup", "damaged", *resp(source))
    equal(len(done("backup", "verify", "damaged")["whole"]), 2, "backups, one of them repaired")


def mistakes(source):
    """mistakes are refused with the way out, and change nothing"""
    before = content_of(source)
    restore = ("restore", "all", *resp(source))
    refused(REFUSED, "--as NEW_NAME", *restore)
    refused(USAGE, "default, cart", *restore, "--keyspace", "Cart")
    refused(USAGE, "letters", *restore, "--keyspace", "cart", "--as", "a:b")
    refused(USAGE, "backup list", *restore, "--id", "1999")
    refused(USAGE, "no backups", "backup", "list", "nowhere")
    refused(USAGE, "rclone:REMOTE:PATH", "backup", "s3://bucket", *resp(source))
    refused(USAGE, "100MiB", "backup", "all", "--rate", "fast", *resp(source))
    refused(REFUSED, "not encrypted", "backup", "all", *resp(source), env=SECRET)
    same(content_of(source), before)
    with Cluster(nodes=1, keyspaces=["HSET"]) as new:
        refused(REFUSED, "would hide", "restore", "all", *resp(new))


def remote(source):
    """an encrypted backup goes through rclone to a server, and back"""
    (port,) = free_ports(1)
    os.mkdir("served")
    config = pathlib.Path("rclone.conf").absolute()
    config.write_text(f"[far]\ntype = webdav\nurl = http://{HOST}:{port}\n")
    env = dict(SECRET, RCLONE_CONFIG=str(config), TMPDIR=os.getcwd())
    serve = ["rclone", "serve", "webdav", "served", "--addr", f"{HOST}:{port}"]
    target = "rclone:far:my backups"
    with subprocess.Popen(serve, env=env, stderr=subprocess.DEVNULL) as server:
        try:
            poll(lambda: not port_is_free(port), 30, "the server")
            done("backup", target, *resp(source), env=env)
            write(source, ("DEL", "key2"))
            done("backup", target, *resp(source), env=env)
            before = chunks("served/my backups")
            done("backup", "prune", target, "--keep", 1, env=env)
            same(restored(target, env=env), content_of(source))
        finally:
            server.kill()
    left = chunks("served/my backups")
    expect(len(left) < len(before), "no chunk was deleted")
    (value,) = ask(source, ("GET", "key3"))
    expect(any(value[:50] in file.read_bytes() for file in chunks("all")), "not in a plain one")
    expect(not any(value[:50] in file.read_bytes() for file in left), "a value can be read")
    refused(FAILED, "install rclone", "backup", "list", target, env=dict(env, PATH="/nowhere"))
    listing = ("backup", "list", "served/my backups")
    refused(REFUSED, "wrong", *listing, env=dict(env, ASTERIAS_BACKUP_PASSPHRASE="barley"))
    refused(REFUSED, "--passphrase-file", *listing, start_new_session=True)
    equal(list(pathlib.Path().glob("asterias-rclone-*")), [], "temporary files")


def by_name(source):
    """a node is reached by a name that is not in http-names"""
    # The resolver reads this as 127.0.0.1 without asking DNS, and the node takes it for a name.
    done("backup", "named", "--node", f"0x7f.0.0.1:{source.nodes[0].resp[1]}")


def killed_restore(_source):
    """a restore into three nodes is killed with all of them, and a second run finishes it"""
    with Cluster() as new:
        with restore_midway(new, "default", "all"):
            for node in new.nodes:
                node.kill()
        for node in new.nodes:
            node.start()
        poll(lambda: all(node.status() for node in new.nodes), 60, "the nodes")
        poll(lambda: loading(new, "key") and loading(new, "cart:1"), 60, "LOADING")
        done("restore", "all", *resp(new))
        same(content_of(new), restored("all"))


def released_views(source):
    """the views of all backups are released, also those of the one that was killed"""
    poll(lambda: views(source) == 0, 60, "no views")


def moving_keys(source):
    """keys that move to a new keyspace during a backup are saved once, also if a leader dies"""
    for name, dies in (("SADD", False), ("ZADD", True)):
        with backup_midway(source, name) as backup:
            done("keyspace", "create", name, "--move", *http(source))
            leader = source.leader()
            if dies:
                leader.kill()
            backup.send_signal(signal.SIGCONT)
            made, errors = backup.finish()
        if dies:
            expect("is read again" in errors, errors)
            leader.start()
            source.wait_ready()
        wanted = content_of(source)
        equal(made["keys"], len(wanted), "keys")
        same(restored(name), wanted)


def moving_copy(source):
    """a backup continues if the copy that it reads is removed, or a keyspace is dropped"""
    with backup_midway(source, "moved") as backup:
        leader = source.leader("cart").status()["node"]
        done("replica", "remove", "--keyspace", "cart", "--node", leader, "--force", *http(source))
        backup.send_signal(signal.SIGCONT)
        made, errors = backup.finish()
    expect("cart is read again" in errors, errors)
    equal(made["keys"], len(content_of(source)), "keys")
    with backup_midway(source, "dropped") as backup:
        done("keyspace", "drop", "SADD", "--force", *http(source))
        backup.send_signal(signal.SIGCONT)
        out, errors = backup.communicate(timeout=120)
    if "is read again" in errors:  # a leader has changed, and the new moment is after the drop
        equal(backup.returncode, 0, f"exit code ({errors})")
        return
    equal(backup.returncode, DAMAGED, f"exit code ({errors})")
    made = json.loads(out)
    equal(made["left_out"], ["SADD"])
    refused(REFUSED, "lacks keyspace SADD", "restore", "dropped", *resp(source))
    same(restored("dropped", "--id", made["id"]), content_of(source))


def another_name(source):
    """a keyspace is restored under another name, while the command and its leader are killed"""
    words = ("all", "--keyspace", "cart", "--as", "old")
    size = ask(source, ("DBSIZE",))
    # As if the command had been killed while it created a keyspace.
    create = "http://%s:%d/v1/keyspace?op=create&name=born&restore=a" % source.nodes[0].http
    order = urllib.request.Request(create, b"", {"Asterias-Command": "test"})
    urllib.request.urlopen(order, timeout=30).close()
    poll(lambda: loading(source, "born:1"), 30, "LOADING from the beginning")
    done("keyspace", "drop", "born", *http(source))
    with restore_midway(source, "old", *words):
        equal(ask(source, ("DBSIZE",)), size, "keys of the other keyspaces")
    expect(loading(source, "old:1"), "it serves")
    expect("is not finished" in run("why", *http(source)).stdout, "why does not report it")
    equal(done("backup", "without", *resp(source), code=DAMAGED)["left_out"], ["old"])
    with restore_midway(source, "old", *words) as restore:
        leader = source.leader("old")
        leader.kill()
        restore.finish()
    leader.start()
    source.wait_ready()
    same(content_of(source, "old:"), content_of(source, "cart:"))


def locked():
    """both commands need a user if there are users, and work over TLS"""
    sealed = Sealed()
    hashed = run("user", "hash", "--name", "ann", input="a long password\n").stdout
    pathlib.Path("users.toml").write_text("[users]\n" + hashed)
    pathlib.Path("password").write_text("a long password\r\n")
    sealed.node.options += ["--config", "users.toml"]
    plain = sealed.node.resp_client

    def as_ann(timeout):
        client = plain(timeout)
        client.call("AUTH", "ann", "a long password")
        return client

    sealed.node.resp_client = as_ann
    with sealed:
        door = (*resp(sealed.cluster), "--tls-ca", f"{sealed.files}/ca.crt")
        user = ("--user", "ann", "--password-file", "password")
        refused(REFUSED, "password", "backup", "locked", *door, start_new_session=True)
        expect("NOAUTH" in sealed.cli("ASTERIAS.BACKUP", "1", "0", "0", "1"), "a view is opened")
        keys = done("restore", "all", *door, *user)["keys"]
        equal(done("backup", "locked", *door, *user)["keys"], keys)


def released_backups():
    """the backups in tests/released are restored"""
    with Cluster(nodes=1) as model:
        fill(model)
        wanted = content_of(model)
    files = sorted(FOLDER.glob("backup-*.tar"))
    expect(files, "there are none")
    for file in files:
        shutil.unpack_archive(file, file.stem)
        same(restored(f"{file.stem}/plain"), wanted)
        same(restored(f"{file.stem}/encrypted", env=SECRET), wanted)


def released_directory(archive, name):
    with Released(archive, name) as old, Cluster(nodes=1) as new:
        directory = f"{old.directory}/backups"
        done("backup", directory, *resp(old))
        done("restore", directory, *resp(new))
        equal(differences(new.nodes[0], content(archive, name)), [], "differences")
        equal(ask(new, REQUEST), [1], "a numbered request")
        if archive.name == "nodes.tar.xz":
            done("backup", directory, *resp(new))
            refused(REFUSED, "several clusters", "restore", directory, *resp(new))
        if (archive.name, name) == ("a61f4af.tar.xz", "one"):
            for words in ((), ("--keyspace", "default", "--as", "beside")):
                refused(REFUSED, "upgrade finalize", "restore", directory, *words, *resp(old))


def released_grows(archive, name):
    """Node 1 is drained, so that the backup also reads what the new nodes have received."""
    with Released(archive, name) as old, Cluster(nodes=1) as new:
        done("upgrade", "finalize", *http(old))
        while len(old.nodes) < 4:
            old.add_node()
        done("node", "drain", 1, *http(old))
        done("replica", "transfer", "--keyspace", "default", "--node", 4, *http(old))
        done("backup", f"{old.directory}/backups", *resp(old))
        done("restore", f"{old.directory}/backups", *resp(new))
        equal(differences(new.nodes[0], content(archive, name)), [], "differences")


def released(claims):
    claims.run([released_backups])
    for archive in archives():
        for name in clusters_in(archive):
            with claims.claim(f"{archive.name}, {name}: opened, backed up, restored and equal"):
                released_directory(archive, name)
            if archive.name == "a61f4af.tar.xz":
                with claims.claim(f"{archive.name}, {name}: the same after growing to four nodes"):
                    released_grows(archive, name)


def main():
    if sys.argv[1:2] == ["write"]:
        with Cluster(nodes=1, keyspaces=["cart"]) as cluster:
            fill(cluster)
            with tarfile.open(sys.argv[2], "w") as tar:
                for name, env in (("plain", None), ("encrypted", SECRET)):
                    done("backup", f"{cluster.directory}/{name}", *resp(cluster), env=env)
                    tar.add(f"{cluster.directory}/{name}", name)
        return
    claims = Claims()
    directory = tempfile.mkdtemp(prefix="asterias-test-")
    os.chdir(directory)
    beside = threading.Thread(target=released, args=[claims])
    beside.start()
    with Cluster(keyspaces=["cart"]) as source:
        fill(source)
        write(source, *[(verb, "cart:" + key, *rest) for verb, key, *rest in collections(0)[0]])
        fill_much(source, "key")
        fill_much(source, "cart:")
        claims.run([killed_backup, round_trip, increments, one_moment, damage, mistakes], source)
        claims.run([remote, killed_restore, released_views, moving_keys, another_name], source)
        claims.run([by_name, moving_copy, replaced_results], source)
    claims.run([locked])
    beside.join()
    shutil.rmtree(directory)
    claims.end()


if __name__ == "__main__":
    main()
