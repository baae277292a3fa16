"""Prepares the slots of readers (readers.py) for a failover, and gives up those that cannot go on.

1. The primary stores the files of these slots in a key, when all synchronous standbys have the WAL
   that they refer to. The successor installs them (succession.py). A stored slot is never ahead of
   its consumer, since it is an earlier state of the real one.
2. An anchor, which is a copy of the oldest slot, keeps the old rows of the catalogue that the
   stored slots need. The next anchor exists before the next files are read.
3. A slot that is given up becomes an empty physical slot, so that its consumer cannot create it
   anew and skip changes. A file lists the names for the next generation, as no backup has slots."""
import contextlib
import json
import os
import threading
import time
from collections.abc import Callable, Collection
from typing import Any, NamedTuple

import psycopg2

from . import archive, readers, slots
from .claims import Claims
from .cluster import Etcd
from .connection import Connection
from .home import Home, Refusal, say, write_durably
from .postgres import Postgres
from .slots import ANCHOR
from .state import State, standbys_needed

LIST = "slots"  # among the files of a generation, and in the folder of its first replica
STORED_BYTES_MOST = 1_000_000  # the etcd port takes 1.5 MiB
STANDBY_SECONDS = 30
WAITING = "+"  # in the list, before the name of a lost slot that has no empty slot yet
FREE_SLOTS = f"""
    select current_setting('max_replication_slots')::int - count(*) from pg_replication_slots
    where not starts_with(slot_name, '{ANCHOR}') and slot_name <> all (%s::text[])"""
USUAL_SLOTS_MOST = 10  # the default of max_replication_slots
LASTING = f"""
    select slot_name, database, wal_status is not distinct from 'lost',
        confirmed_flush_lsn is not null, reader is not null
    from pg_replication_slots left join pg_database d on d.oid = datoid
        left join {readers.READERS} on owner = datdba
    where not temporary order by age(catalog_xmin) desc nulls last, restart_lsn"""
END_CONSUMER = """
    select pg_terminate_backend(active_pid, 5000) from pg_replication_slots where slot_name = %s"""
END_TEMPORARY = END_CONSUMER + " and temporary"
POSITIONS = """
    select (pg_current_wal_flush_lsn() - '0/0')::bigint,
        current_setting('synchronous_standby_names'),
        array(select (flush_lsn - '0/0')::bigint from pg_stat_replication where sync_state = 'sync'
              and usename = 'asterias_replication' and flush_lsn is not null)"""

Known = dict[str, str]  # the database of each slot, or an empty text


class Slot(NamedTuple):
    name: str
    database: str | None
    is_invalid: bool
    is_ready: bool  # a logical slot whose creation has ended
    has_reader: bool


def positions(postgres: Postgres) -> tuple[int, int]:
    """The end of the WAL, and the end of what no failover can lose, by the rule of a commit."""
    ((end, names, flushed),) = postgres.run(POSITIONS)
    return end, min([end, *flushed]) if len(flushed) >= standbys_needed(names) else 0


def has_room(postgres: Postgres, coming: Collection[str] = ()) -> bool:
    """For a further slot, beside those that are coming. Two anchors exist for a moment."""
    return bool(postgres.value(FREE_SLOTS, list(coming)) - len(coming) > 2)


def take_name(postgres: Postgres, name: str) -> None:
    with contextlib.suppress(psycopg2.errors.DuplicateObject):
        postgres.run("select pg_create_physical_replication_slot(%s)", name)


def read_list(link: Connection, files: str) -> Known | None:
    is_there = archive.info(link, files + LIST)
    return dict(json.loads(link.call("FILE.GET", files + LIST))) if is_there else None


def inherit(
    home: Home, postgres: Postgres, sources: set[str], rename: Callable[[str], str]
) -> None:
    """For a restored or upgraded directory. `sources` are the folders of earlier generations."""
    with home.connect(120) as link:
        lists = [read_list(link, files) or {} for files in sources]
    databases = {"", *postgres.databases()}
    lost = {name.lstrip(WAITING): old and rename(old) for one in lists for name, old in one.items()}
    known: Known = {}
    for name in sorted(name for name in lost if lost[name] in databases):
        say(f"the replication slot {name} cannot go on in this server")
        # The server may start with fewer slots than this one has.
        if len(known) < USUAL_SLOTS_MOST - 2 and has_room(postgres):
            take_name(postgres, name)
            known[name] = lost[name]
        else:
            known[WAITING + name] = lost[name]
    write_durably(home.folder / LIST, json.dumps(known))


class Keeping:
    def __init__(self, state: State) -> None:
        self.state, self.home, self.etcd = state, state.home, Etcd(state.home)
        self.lock, self.claims = threading.RLock(), Claims()
        self.timeline = 0  # in which this replica has read the list
        self.known: Known = {}
        self.listed: Known | None = None  # what the file has
        self.stored: tuple[str, list[str]] | None = None  # the files in the key, and the anchors

    def watch(self) -> None:
        """A duty of the keeper."""
        try:
            if not self.state.leads():
                self.state.troubles.pop("large_slots", None)
            else:
                with Postgres(self.home) as postgres:
                    self.save(postgres)
                    if postgres.run(readers.ANY) and postgres.value("show wal_level") != "logical":
                        restart = f"asterias sql restart {self.home.name}"
                        raise Refusal(f"--changes takes effect with {restart}")
        finally:
            waiting = [name.lstrip(WAITING) for name in self._waiting()]
            slots.watch(self.state, set(self.known), waiting)

    def save(self, postgres: Postgres) -> None:
        """When this returns, a failover keeps each slot of a reader, and no consumer that is
        admitted now can make the stored slots useless."""
        with self.lock:
            self._recall()
            for slot in self._slots(postgres):
                if slot.is_invalid and slot.has_reader and not slot.name.startswith(ANCHOR):
                    self.give_up(postgres, slot.name, "PostgreSQL has invalidated it")
            # While a lost slot waits for room, no reader can create a slot either.
            for name in self._waiting():
                if has_room(postgres, self.claims.created):
                    take_name(postgres, name.lstrip(WAITING))
                    self.known[name.lstrip(WAITING)] = self.known.pop(name)
            while True:
                present = self._slots(postgres)
                try:
                    self._keep(postgres, present)
                    break
                except psycopg2.Error:  # a slot may have been dropped while it was copied
                    if set(present) <= set(self._slots(postgres)):
                        raise
            self._list()

    def give_up(self, postgres: Postgres, name: str, reason: str) -> None:
        with self.lock:
            self._recall()
            if postgres.run(END_TEMPORARY, name):
                say(f"ending the session of the temporary slot {name}, because {reason}")
            for slot in self._slots(postgres):
                if slot.name == name:
                    say(f"giving up the replication slot {name}, because {reason}")
                    self.known[name] = slot.database or ""
                    postgres.run(END_CONSUMER, name)
                    both = "pg_drop_replication_slot(%s), pg_create_physical_replication_slot(%s)"
                    postgres.run(f"select {both}", name, name)

    def give_up_in(self, postgres: Postgres, databases: list[str]) -> None:
        for slot in self._slots(postgres):
            if slot.database in databases:
                self.give_up(postgres, slot.name, "its database is restored")
        self.save(postgres)

    def forget(self, postgres: Postgres, database: str) -> None:
        """Requires: the database is dropped, and its live slots with it."""
        with self.lock:
            self._recall()
            for slot in self._slots(postgres):
                if self.known.get(slot.name) == database and not slot.database:
                    postgres.run("select pg_drop_replication_slot(%s)", slot.name)
            for name in self._waiting():
                if self.known[name] == database:
                    del self.known[name]
            self.save(postgres)

    def free_wal(self, room_bytes: int) -> bool:
        """The disk is nearly full. Returns whether a slot held enough to be given up."""
        if not self.state.leads():
            return False
        with Postgres(self.home) as postgres:
            least = max(slots.HELD_BYTES_LEAST, room_bytes)
            large = {one.name for one in slots.holdings(postgres) if one.held_bytes >= least}
            spilled = slots.spilled_bytes(self.home.data)
            least = max(archive.SEGMENT_BYTES, room_bytes // 4)
            large |= {name for name, size in spilled.items() if size >= least}
            for name in sorted(large):
                self.give_up(postgres, name, "it is about to fill the disk")
            if large:
                self.save(postgres)
                postgres.run("checkpoint")
        return bool(large)

    def _keep(self, postgres: Postgres, present: list[Slot]) -> None:
        anchors = [slot for slot in present if slot.name.startswith(ANCHOR)]
        logical = [slot for slot in present if slot.is_ready and slot not in anchors]
        names = [one.name for one in present] + self._waiting()
        known = {name: self.known[name] for name in names if name in self.known}
        self.known = known | {slot.name: slot.database or "" for slot in logical}
        self._store(postgres, [slot.name for slot in logical if slot.has_reader], anchors)

    def _waiting(self) -> list[str]:
        return sorted(name for name in list(self.known) if name.startswith(WAITING))

    def _slots(self, postgres: Postgres) -> list[Slot]:
        """The one that needs the oldest rows of the catalogue comes first."""
        return [Slot(*row) for row in postgres.run(LASTING)]

    def _recall(self) -> None:
        if self.timeline != (timeline := self.state.timeline):
            with self.home.connect() as link:
                self.listed = read_list(link, self.home.files)
            first = self.home.folder / LIST
            inherited = json.loads(first.read_text()) if first.exists() else {}
            self.known = dict(inherited if self.listed is None else self.listed)
            self.timeline, self.stored = timeline, None

    def _list(self) -> None:
        if self.known != (self.listed or {}):
            with self.home.connect() as link:
                link.call("FILE.PUT", self.home.files + LIST, json.dumps(self.known))
            self.listed = dict(self.known)

    def _store(self, postgres: Postgres, names: list[str], anchors: list[Slot]) -> None:
        valid = [slot.name for slot in anchors if not slot.is_invalid]
        if not names and not anchors and slots.KEPT_KEY not in self.state.keys and not self.stored:
            return
        if self.stored == (slots.packed(self.home.data, names), valid):
            return
        # After a failed write, the oldest anchor serves whichever files the key has.
        self._drop(postgres, {slot.name for slot in anchors} - set(valid[:1]))
        self.stored, new = None, [ANCHOR + os.urandom(4).hex() for _ in names[:1]]
        if new:
            postgres.run("select pg_copy_logical_replication_slot(%s, %s)", names[0], new[0])
        files = slots.packed(self.home.data, names)
        record: dict[str, Any] = {"member": self.home.member, "timeline": self.timeline}
        record |= {"names": names, "files": files, "end": self._await_standbys(postgres, names)}
        if is_too_large := len(files) > STORED_BYTES_MOST:
            record |= {"names": [], "files": ""}
        self.etcd.put_as_leader(slots.KEPT_KEY, json.dumps(record))
        self._drop(postgres, set(valid[:1]))
        self.stored = files, new
        self.state.troubles.pop("large_slots", None)
        if is_too_large:
            self.state.troubles["large_slots"] = (
                "would lose its replication slots in a failover, until their consumers have read "
                "past the last rewrite of the catalogue"
            )

    def _await_standbys(self, postgres: Postgres, names: list[str]) -> int:
        end, safe = positions(postgres)
        deadline = time.monotonic() + STANDBY_SECONDS
        while names and safe < end:
            if time.monotonic() > deadline:
                raise Refusal("the synchronous standbys lack the WAL of the slots")
            time.sleep(0.05)
            safe = positions(postgres)[1]
        return end

    def _drop(self, postgres: Postgres, names: set[str]) -> None:
        for name in names:
            postgres.run("select pg_drop_replication_slot(%s)", name)
