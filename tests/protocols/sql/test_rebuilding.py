"""When a keeper restarts or rebuilds its replica, and what it keeps of the old directory."""
import sys
from types import SimpleNamespace

import pytest
from _cluster import ROOT

sys.path.insert(0, str(ROOT / "python"))
from asterias_sql import rebuilding  # noqa: E402
from asterias_sql.home import Refusal  # noqa: E402
from asterias_sql.rebuilding import Work  # noqa: E402


class Replica:
    """A standby on node 2, whose keeper looks at it every ten seconds."""

    def __init__(self, folder, monkeypatch):
        self.data, self.aside = folder / "postgres", folder / rebuilding.SET_ASIDE
        self.fill("first")
        self.primary, self.is_cut_off = {"role": "primary"}, False
        self.now, self.synchronous, self.ends = 0, {}, []
        home = SimpleNamespace(node=2, name="s", member="node2_b", folder=folder, data=self.data)
        home.connect = lambda: None
        self.state = SimpleNamespace(home=home, keys={"leader": "node1_a"}, role="standby")
        self.state.settings, self.state.room_bytes = {"replace_seconds": 300}, 1 << 30
        self.state.leads, self.etcd = bool, SimpleNamespace(read=lambda: self.state.keys)
        monkeypatch.setattr(rebuilding, "Etcd", lambda _: self.etcd)
        self.state.is_dropped, self.state.synchronous = bool, lambda: self.synchronous
        monkeypatch.setattr(rebuilding, "time", SimpleNamespace(monotonic=lambda: self.now))
        monkeypatch.setattr(rebuilding, "os", SimpleNamespace(_exit=sys.exit))
        monkeypatch.setattr(rebuilding, "read_attributes", lambda *_: self.primary)
        monkeypatch.setattr(rebuilding, "survey", lambda _: self.work)
        monkeypatch.setattr(rebuilding, "reach_primary", self.reach)
        self.keeper = rebuilding.Rebuilder(self.state)

    def fill(self, content):
        self.data.mkdir()
        (self.data / "table").write_text(content)

    def reach(self, *_):
        if self.is_cut_off:
            raise Refusal("cannot connect")

    def live(self, works):
        """Returns the keeper's last complaint."""
        complaint = ""
        for self.work in works:
            self.now += 10
            try:
                self.keeper.run()
            except Refusal as refusal:
                complaint = str(refusal)
            except SystemExit:
                self.ends.append((self.now, "restart" if self.data.exists() else "rebuild"))
                self.keeper = rebuilding.Rebuilder(self.state)
        return complaint


@pytest.fixture
def replica(tmp_path, monkeypatch):
    return Replica(tmp_path, monkeypatch)


def test_a_stuck_replica_is_restarted_then_rebuilt_and_keeps_its_first_directory(replica):
    replica.live(6 * [Work()])
    assert replica.ends == [(30, "restart"), (60, "rebuild")]
    replica.fill("second")
    assert "has not helped" in replica.live(12 * [Work()])
    assert replica.ends[2:] == [(120, "restart"), (180, "rebuild")]
    assert (replica.aside / "table").read_text() == "first"
    replica.primary["lag_2"] = "0"
    assert replica.live([Work()]) == "" and not replica.aside.exists()


def test_a_replica_that_crashes_at_the_same_place_is_rebuilt(replica):
    replica.live(5 * [Work(1), Work(2), Work(3), Work()])
    assert [what for _, what in replica.ends][:2] == ["restart", "rebuild"]


@pytest.mark.parametrize("work", [Work, lambda n: Work(copying=n), lambda _: Work(weight=0)])
def test_a_slow_replica_is_left_alone(replica, work):
    replica.primary["lag_2"] = "3000"
    replica.live(work(1 + look // 2) for look in range(100))
    assert replica.ends == []


@pytest.mark.parametrize(
    "cause", ["no leader", "own", "old keys", "no report", "starting", "cut off", "idle"]
)
def test_nothing_happens_unless_a_reachable_primary_is_ahead(replica, cause):
    keys = {"no leader": {}, "own": {"leader": "node2_b"}}
    replica.state.keys = keys.get(cause, replica.state.keys)
    if cause == "old keys":
        replica.etcd.read = lambda: keys["own"]
    replica.primary["lag_2"] = "0" if cause == "idle" else "9"
    reports = {"no report": {}, "starting": {"role": "starting"}}
    replica.primary = reports.get(cause, replica.primary)
    replica.is_cut_off = cause == "cut off"
    assert replica.live(100 * [Work()]) == ("cannot connect" if replica.is_cut_off else "")
    assert replica.ends == []


def test_a_standby_that_confirms_commits_is_only_restarted(replica):
    replica.primary["lag_2"], replica.synchronous = "60", {2: "node2_b"}
    replica.live(30 * [Work()])
    assert {what for _, what in replica.ends} == {"restart"}


def test_the_old_directory_gives_way_to_a_copy_only_while_a_primary_runs(replica):
    rebuilding.set_aside(replica.data)
    replica.state.room_bytes, running, replica.primary = 0, replica.primary, {}
    replica.live([Work()])
    assert replica.aside.exists()
    replica.primary = running
    replica.live([Work()])
    assert not replica.aside.exists()


def test_only_an_interrupted_change_costs_the_directory(replica):
    with rebuilding.changing(replica.data):
        pass
    rebuilding.clear_unfinished(replica.data)
    assert replica.data.exists()
    with rebuilding.changing(replica.data):
        marks = {path.name for path in replica.data.parent.iterdir()} - {"postgres"}
    for name in marks:  # as a crash leaves them
        replica.data.with_name(name).touch()
    rebuilding.clear_unfinished(replica.data)
    assert not replica.data.exists() and replica.aside.exists()
