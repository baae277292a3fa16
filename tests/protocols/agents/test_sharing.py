"""asterias peers put and get, share and fetch, with real agents."""
import concurrent.futures
import hashlib
import os
import random
import re
import struct

import pytest
from _cluster import HOST, run
from _tap import PATIENCE, poll

PIECE = 512 * 1024
USAGE, MISSING, REFUSED = 2, 4, 5


def shared(agent, path, size, *flags):
    path.write_bytes(random.randbytes(size))
    done = agent.run("share", path, *flags)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def begin_fetch(agent, file_id, path, rate=0, wait_ms=0):
    agent.ask("fetch", str(path), rate, file_id, wait_ms, "new")


def wait_for(agent, path, condition):
    poll(lambda: condition(agent.ask("shares", str(path))), PATIENCE, f"the state of {path}")
    return agent.ask("shares", str(path))


def refused(done, code, words):
    assert (done.returncode, words in done.stderr) == (code, True), done.stderr


def test_a_value_is_stored_replaced_and_deleted(agents):
    one, two, three = agents.start(3)
    assert one.run("peers", "put", "k", "first").stdout == "Stored on 3 agents.\n"
    two.json("peers", "put", "k", os.fsdecode(b"\x1b\xff"))
    done = three.run("peers", "get", "k", "--cost")
    assert done.stdout.lower() == "\\x1b\\xff\n"
    assert re.fullmatch(r"Cost: [1-9]\d* messages, [01] hops?\.\n", done.stderr)
    assert one.run("peers", "get", "k", "--raw", text=False).stdout == b"\x1b\xff"
    one.json("peers", "put", "k", "", "--ttl", "30d")
    assert two.json("peers", "get", "k")["value"] == ""
    one.json("peers", "put", "k", "", "--ttl", 0)
    refused(two.run("peers", "get", "k"), MISSING, "has no value")
    assert one.json("peers", "put", "k" * 200, "v" * 1024)["copies"] == 3
    refused(one.run("peers", "put", "k", "v" * 1025), REFUSED, "dht-value-bytes-max")
    refused(one.run("peers", "get", "k" * 201), REFUSED, "dht-key-bytes-max")


def test_a_value_outlives_the_agents_that_took_it(agents):
    first = agents.start(4)
    first[0].json("peers", "put", "k", "v")
    (late,) = agents.start(1)
    poll(lambda: late.metric("dht_keys") == 1, PATIENCE, "the new agent has a copy")
    for agent in first:
        agent.kill()
    assert late.json("peers", "get", "k")["value"] == "v"


def test_a_deletion_that_reaches_no_holder_counts_once_they_meet(agents):
    holder, apart = agents.add(), agents.add()
    holder.json("peers", "put", "k", "v")
    apart.json("peers", "put", "k", "", "--ttl", 0)
    apart.ask("put", "brief", "v", 1)
    poll(lambda: apart.metric("dht_keys") < 2, PATIENCE, "expired values are dropped")
    agents.add("--join", holder.address, "--join", apart.address)
    agents.wait_joined()
    refused(holder.run("peers", "get", "k"), MISSING, "has no value")


def test_files_of_any_size_arrive_under_the_documented_id(agents, tmp_path):
    origin, other = agents.start(2)
    for size in (0, 1, PIECE, 3 * PIECE + 1):
        file_id = shared(origin, tmp_path / f"file {size}", size)
        content = (tmp_path / f"file {size}").read_bytes()
        hashes = [hashlib.sha256(content[at : at + PIECE]).digest() for at in range(0, size, PIECE)]
        assert file_id == hashlib.sha256(struct.pack("<BQ", 1, size) + b"".join(hashes)).hexdigest()
        assert other.run("fetch", file_id.upper(), cwd=tmp_path).returncode == 0
        assert (tmp_path / file_id).read_bytes() == content
    assert not list(tmp_path.glob("*.partial"))


def test_receivers_finish_without_the_origin(agents, tmp_path):
    origin, *others = agents.start(7)
    file_id = shared(origin, tmp_path / "file", 6 * PIECE)
    # At this rate an agent takes one piece, and then waits for minutes.
    for agent in others:
        begin_fetch(agent, file_id, tmp_path / agent.name, rate=1024)
        wait_for(agent, tmp_path / agent.name, lambda file: file["received_bytes"])
    others[0].json("fetch", file_id, tmp_path / others[0].name)
    wait_for(origin, tmp_path / "file", lambda file: file["pieces_out"] == 6)
    origin.kill()
    assert not (tmp_path / others[1].name).exists()
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        list(pool.map(lambda agent: agent.json("fetch", file_id, tmp_path / agent.name), others))
    for agent in others:
        assert (tmp_path / agent.name).read_bytes() == (tmp_path / "file").read_bytes()


@pytest.mark.parametrize("is_damaged", [False, True])
def test_a_killed_download_resumes_with_its_right_pieces(agents, tmp_path, is_damaged):
    origin, other = agents.start(2)
    file_id = shared(origin, tmp_path / "file", 5 * PIECE)
    begin_fetch(other, file_id, tmp_path / "copy", rate=1024)
    wait_for(other, tmp_path / "copy", lambda file: file["received_bytes"] and file["done_bytes"])
    other.kill()
    (partial,) = tmp_path.glob("*.partial")
    if is_damaged:
        partial.write_bytes(partial.read_bytes()[:-8] + b"damaged!")
    other.start()
    fetched = other.json("fetch", file_id, tmp_path / "copy", "--wait", "60s", "--rate", "1GB/s")
    assert fetched["received_bytes"] == (5 if is_damaged else 4) * PIECE
    assert (tmp_path / "copy").read_bytes() == (tmp_path / "file").read_bytes()


def half_fetched(agents, folder):
    origin, other = agents.start(2)
    file_id = shared(origin, folder / "file", 3 * PIECE)
    begin_fetch(other, file_id, folder / "copy", rate=1024)
    wait_for(other, folder / "copy", lambda file: file["received_bytes"] and file["done_bytes"])
    (partial,) = folder.glob("*.partial")
    return other, file_id, partial


@pytest.mark.parametrize("change", ["emptied", "replaced", "longer"])
def test_a_partial_file_that_changes_meanwhile_is_not_installed(agents, tmp_path, change):
    agent, file_id, partial = half_fetched(agents, tmp_path)
    if change == "replaced":
        partial.unlink()
        partial.write_bytes(bytes(3 * PIECE))
    else:
        os.truncate(partial, 0 if change == "emptied" else 4 * PIECE)
    refused(agent.run("fetch", file_id, tmp_path / "copy"), 1, "changed during the download")
    assert not (tmp_path / "copy").exists()
    if change != "longer":
        agent.json("fetch", file_id, tmp_path / "copy", "--wait", "60s")
        assert (tmp_path / "copy").read_bytes() == (tmp_path / "file").read_bytes()


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_a_partial_file_that_is_a_link_is_not_written(agents, tmp_path, link):
    agent, file_id, partial = half_fetched(agents, tmp_path)
    agent.json("share", "--stop", file_id)
    partial.unlink()
    (tmp_path / "mine").write_text("mine")
    link(tmp_path / "mine", partial)
    refused(agent.run("fetch", file_id, tmp_path / "copy", "--wait", "60s"), 1, "is a link")
    assert (tmp_path / "mine").read_text() == "mine"


def test_a_share_outlives_a_restart_until_it_is_stopped(agents, tmp_path):
    other, origin = agents.start(2)
    kept, stopped = (shared(origin, tmp_path / name, 100) for name in ("kept", "stopped"))
    assert origin.json("share", "--stop", stopped)["stopped"] == [str(tmp_path / "stopped")]
    begin_fetch(origin, "0" * 64, tmp_path / "never", wait_ms=600_000)
    origin.stop()
    origin.start()
    other.json("fetch", kept, tmp_path / "copy", "--wait", "60s")
    refused(other.run("fetch", stopped, tmp_path), MISSING, "no agent within reach has the file")
    assert [file["id"] for file in origin.json("share", "--list")["files"]] == [kept]


def test_a_changed_file_is_no_longer_shared(agents, tmp_path):
    origin, other = agents.start(2)
    file_id = shared(origin, tmp_path / "file", 100)
    (tmp_path / "file").write_bytes(bytes(100))
    done = other.run("fetch", file_id, tmp_path / "copy", "--wait", "2s")
    refused(done, MISSING, "the rest of the file")
    assert "has changed on the disk" in origin.run("share", "--list").stdout
    assert not (tmp_path / "copy").exists()


def test_only_replace_overwrites_and_local_pieces_are_used(agents, tmp_path):
    origin, other = agents.start(2)
    file_id = shared(origin, tmp_path / "file", 3 * PIECE)
    content, copy = (tmp_path / "file").read_bytes(), tmp_path / "copy"
    copy.write_bytes(content[:PIECE] + b"old")
    refused(other.run("fetch", file_id, copy), REFUSED, "--replace")
    assert copy.read_bytes().endswith(b"old")
    assert other.json("fetch", file_id, copy, "--replace")["received_bytes"] == 2 * PIECE
    origin.kill()
    for path in (copy, tmp_path / "second"):
        assert other.json("fetch", file_id, path)["received_bytes"] == 0
        assert path.read_bytes() == content


def test_a_file_that_appears_during_a_download_stays(agents, tmp_path):
    origin, other = agents.start(2)
    file_id = shared(origin, tmp_path / "file", 2 * PIECE)
    begin_fetch(other, file_id, tmp_path / "copy", rate=1024)
    wait_for(other, tmp_path / "copy", lambda file: file["received_bytes"])
    (tmp_path / "copy").write_text("mine")
    refused(other.run("fetch", file_id, tmp_path / "copy"), REFUSED, "--replace")
    assert (tmp_path / "copy").read_text() == "mine"


def test_an_object_of_the_cluster_is_the_origin(agents, cluster, tmp_path):
    origin, other = agents.start(2)
    node = ["--node", f"{HOST}:{cluster.nodes[0].resp[1]}"]
    (tmp_path / "file").write_bytes(random.randbytes(PIECE + 5))
    assert run("file", "bucket", "create", "models", *node).returncode == 0
    assert run("file", "put", tmp_path / "file", "models/v7", *node).returncode == 0
    file_id = origin.json("share", tmp_path / "local", "--from", "s3://models/v7", *node)["id"]
    other.json("fetch", file_id, tmp_path / "copy")
    assert (tmp_path / "copy").read_bytes() == (tmp_path / "file").read_bytes()


def test_bad_arguments_are_named(agents, tmp_path):
    (agent,) = agents.start(1)
    os.mkfifo(tmp_path / "pipe")
    refused(agent.run("share", tmp_path), USAGE, "is a folder")
    refused(agent.run("share", tmp_path / "pipe"), USAGE, "not a regular file")
    refused(agent.run("share", tmp_path / "none"), MISSING, "there is no file")
    refused(agent.run("share", "s3://a/b"), USAGE, "--from")
    refused(agent.run("share", "--stop", "none"), MISSING, "is not shared")
    refused(agent.run("fetch", "abc"), USAGE, "64 hexadecimal digits")
    refused(agent.run("fetch", "0" * 64, tmp_path / "a" / "b"), USAGE, "no folder")
    refused(agent.run("fetch", "0" * 64, "--rate", "fast"), USAGE, "takes a size")
