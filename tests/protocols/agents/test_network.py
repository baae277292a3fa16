"""Agents without servers: members, keys, events, searches and totals."""
import random
import socket

import pytest
from _cluster import run
from _resp import Error, encode
from _tap import PATIENCE, poll

QUICK = ("--probe-interval", "100ms")


def names_in(reply):
    return [member["name"] for member in reply["members"]]


def await_lines(path, lines):
    poll(lambda: path.exists() and sorted(path.read_text().splitlines()) == lines, PATIENCE, lines)


def test_members_die_leave_and_return_without_an_address(agents):
    first, second = agents.start(2, *QUICK, "--tag", "role=web")
    (watcher,) = agents.start(1, *QUICK, "--on-member", "echo $MEMBER_NAME $MEMBER_STATE >>seen")
    first.json("peers", "tag", "role=, disk=ssd,ports=80,443")
    poll(lambda: watcher.names("disk=ssd,ports,!role") == {"a0"}, PATIENCE, "the tags spread")
    assert names_in(watcher.json("peers", "list", "role=web")) == ["a1"]
    assert names_in(watcher.json("peers", "sample", 9)) == ["a0", "a1"]
    second.stop()
    first.kill()
    await_lines(agents.folder / "seen", ["a0 alive", "a0 dead", "a1 alive", "a1 left"])
    assert "--join" not in first.flags
    first.start()
    agents.wait_joined()
    assert watcher.names("role=web,state=alive") == {"a0"}


def test_a_key_is_rotated_and_the_old_one_is_refused(agents):
    three = agents.start(3)
    old, new = agents.key_file.read_text(), agents.new_key()

    def uses():
        return sorted((key["held_by"], key["used_by"]) for key in three[0].ask("keys")["keys"])

    def store(text):
        (agents.folder / "next").write_text(text)
        (agents.folder / "next").rename(agents.key_file)

    store(old + new)
    poll(lambda: uses() == [(3, 0), (3, 3)], PATIENCE, "all hold both")
    store("damaged")
    poll(lambda: "the keys stay as they were" in three[0].log(), PATIENCE, "a warning")
    (agents.folder / "both").write_text(new + old)
    agents.add("--key-file", "both", "--join", three[0].address)
    agents.wait_joined()
    assert uses() == [(4, 1), (4, 3)]
    store(new + old)
    poll(lambda: uses() == [(4, 0), (4, 4)], PATIENCE, "all use the new one")
    store(new)
    poll(lambda: uses() == [(1, 0), (4, 4)], PATIENCE, "three have dropped the old one")
    assert [agent.metric("deaths_total") for agent in three] == [0, 0, 0]

    (agents.folder / "old").write_text(old)
    for stranger in [agents.add(*k, "--join", three[0].address) for k in (["--key-file=old"], [])]:
        poll(lambda one=stranger: "with the same key" in one.log(), PATIENCE, "a hint")
        assert stranger.names("") == {stranger.name}
    assert "no key of this agent opens it" in three[0].log()
    assert len(three[0].names("")) == 4


def test_a_recorded_datagram_shows_nothing_and_is_taken_once(agents):
    (target,) = agents.start(1)
    place = ("127.0.0.1", int(target.address.split(":")[1]))
    with socket.socket(type=socket.SOCK_DGRAM) as tap:
        tap.bind(("127.0.0.1", 0))
        tap.settimeout(PATIENCE)
        join = f"127.0.0.1:{tap.getsockname()[1]}"
        agents.add("--key-file", agents.key_file, "--tag", "role=treasury", "--join", join)
        greeting = tap.recv(2000)
        assert b"treasury" not in greeting
        bad = [b"", b"\1", greeting[:33], random.randbytes(9000)]
        bad += [greeting[:i] + bytes([b ^ 1]) + greeting[i + 1 :] for i, b in enumerate(greeting)]
        for datagram in bad:
            tap.sendto(datagram, place)
        poll(
            lambda: target.metric("refused_datagrams_total") == len(bad),
            PATIENCE,
            "all are refused",
        )
        assert target.names("") == {"a0"}
        tap.sendto(greeting, place)
        tap.sendto(greeting, place)
        poll(
            lambda: target.metric("refused_datagrams_total") == len(bad) + 1,
            PATIENCE,
            "one is refused",
        )
        assert target.names("role=treasury") == {"a1"}
    with socket.create_connection(place, PATIENCE) as foreign:
        foreign.sendall(b"GET / HTTP/1.1\r\n\r\n")
        assert foreign.recv(1) == b""


def test_an_event_runs_each_handler_once_and_stays_text(agents):
    first = agents.start(8, "--on-event", 'echo "$EVENT_ORIGIN $EVENT_NAME $(cat)" >>seen')[0]
    cost = first.json("peers", "event", "$(touch x)", "flood", "--by", "FLOOD", "--cost")["cost"]
    links = sum(len(agent.ask("neighbours")["members"]) for agent in agents.all)
    assert (cost["reached"], cost["messages"]) == (8, links - 7)
    for way in ("gossip", "tree"):
        assert first.run("peers", "event", "$(touch x)", "-", "--by", way, input=way).stdout
    lines = [f"a0 $(touch x) {way}" for way in ("flood", "gossip", "tree")]
    await_lines(agents.folder / "seen", sorted(8 * lines))
    assert not (agents.folder / "x").exists()


def test_searches_and_totals_see_the_attributes_of_all_sites(agents):
    first, *others = agents.start(3) + agents.start(3, "--site", "west")
    for number, agent in enumerate(others, 1):
        agent.json("peers", "set", f"jobs={number}")
    wanted = ["a2", "a3", "a4", "a5"]
    assert names_in(first.json("peers", "find", "jobs>=2", "cores>0", "--wait", "2s")) == wanted
    assert names_in(first.json("peers", "find", "jobs=5", "--by", "walk", "--wait", 30)) == ["a5"]
    assert first.run("peers", "find", "jobs>9").returncode == 4
    assert first.json("peers", "sum", "jobs")["sum"] == pytest.approx(15, rel=0.01)
    assert first.run("peers", "max", "jobs").stdout == "5\n"
    poll(lambda: names_in(first.ask("find.index", "jobs>=2")) == wanted, PATIENCE, "the index")
    poll(
        lambda: first.names("super-peer") == {"a0", "a1", "a3", "a4"}, PATIENCE, "the oldest serve"
    )


def test_the_socket_is_private_and_answers_a_pipeline_in_order(agents):
    (agent,) = agents.start(1)
    assert (agent.data / "agent.sock").stat().st_mode & 0o777 == 0o600
    with agent.connect() as client:
        client.send(encode("total", "cores") + b"".join(encode("SET", f"n={n}") for n in range(99)))
        client.send(encode("no\r\nsuch") + encode("event") + encode("total", "n"))
        client.socket.shutdown(socket.SHUT_WR)
        assert b'"count":1' in client.reply()
        assert all(b'"n":"%d"' % n in client.reply() for n in range(99))
        assert all(isinstance(client.reply(), Error) for _ in range(2))
        assert b'"sum":98' in client.reply()


def test_mistakes_are_named(agents):
    (agent,) = agents.start(1)
    for words, code, text in (
        (["agent", "--bind", "0.0.0.0"], 2, "need a key"),
        (["agent", "--key-file", __file__], 2, "peers key new"),
        (["agent", "--join", "127.0.0.1:x"], 2, "HOST:PORT"),
        (["agent", "--site", "A B"], 2, "--site"),
        (["agent"], 1, "its own --data"),
        (["peers", "tag", "role"], 2, "NAME=VALUE"),
        (["peers", "tag", *(f"t{n}=1" for n in range(25))], 5, "agent-tags-max"),
        (["peers", "event", "big", 1024 * "x"], 5, "agent-event-bytes-max"),
        (["peers", "find", "load<<"], 2, "number"),
        (["peers", "avg", "none"], 1, "peers set"),
    ):
        done = agent.run(*words)
        assert (done.returncode, text in done.stderr) == (code, True), done
    assert run("peers", "list", "--data", agents.folder).returncode == 3
