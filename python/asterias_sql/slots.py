"""The replication slots of users: their files, the WAL that they need, and what `why` says of them.
succession.py moves them to the next primary."""
import json
import os
import re
import struct
import time
from collections.abc import Iterator
from pathlib import Path

from . import archive
from .archive import MEBIBYTE, SEGMENT_BYTES
from .home import Home, Refusal
from .postgres import Postgres
from .state import State
from .tail import segment_of

KEY = "asterias_slots"  # beside the keys of Patroni
RESTART_OFFSET = 96  # of restart_lsn in the file of a slot, in every version of PostgreSQL
HELD_BYTES_LEAST = 128 * MEBIBYTE  # PostgreSQL keeps this much without any slot
FETCH_SECONDS = 10
SLOTS = """
    select slot_name, wal_status = 'lost', (restart_lsn - '0/0')::bigint
    from pg_replication_slots"""
END = """
    select (case when pg_is_in_recovery() then pg_last_wal_replay_lsn()
        else pg_current_wal_lsn() end - '0/0')::bigint"""


def position_of(text: str) -> int:
    """PostgreSQL writes a hyphen in the names of files, and a slash elsewhere."""
    high, low = re.split("[/-]", text)
    return int(high, 16) << 32 | int(low, 16)


def restart_positions(data: Path) -> dict[str, int]:
    """Where each slot begins to read, or 0 if it holds no WAL. Requires: PostgreSQL is stopped."""
    return {
        path.parent.name: struct.unpack_from("=Q", path.read_bytes(), RESTART_OFFSET)[0]
        for path in data.glob("pg_replslot/*/state")
        if "." not in path.parent.name
    }


def files_of(data: Path) -> Iterator[Path]:
    """Without its first snapshot, a slot would skip the transactions that were open there."""
    snapshots = {position_of(one.stem): one for one in data.glob("pg_logical/snapshots/*.snap")}
    for name, start in restart_positions(data).items():
        yield data / "pg_replslot" / name / "state"
        if start and (first := min((at for at in snapshots if at >= start), default=0)):
            yield snapshots[first]
    yield from data.glob("pg_logical/mappings/map-*")


def segments_between(wal: Path, timeline: int, start: int, end: int) -> Iterator[str]:
    """The complete ones. A segment with a fork is read from the later timeline."""
    history = (wal / f"{timeline:08X}.history").read_text() if timeline > 1 else ""
    forks = [(int(one), position_of(at)) for one, at in re.findall(r"(?m)^(\d+)\t(\S+)", history)]
    for number in range(start // SEGMENT_BYTES, end // SEGMENT_BYTES):
        owner = next((one for one, at in forks if at // SEGMENT_BYTES > number), timeline)
        yield segment_of(owner, number * SEGMENT_BYTES)


def fetch_wal(home: Home, timeline: int, start: int, end: int) -> None:
    """A new primary lacks the older WAL of its slots. Each call fetches some of it."""
    wal, draft = home.data / "pg_wal", home.folder / "segment"
    deadline = time.monotonic() + FETCH_SECONDS
    with home.connect() as link:
        for name in segments_between(wal, timeline, start, end):
            if time.monotonic() < deadline and not (wal / name).exists():
                if archive.restore(link, f"{home.files}wal/{name}.gz", str(draft)) != 0:
                    raise Refusal(f"a slot needs {name}, which the archive lacks")
                with open(draft, "rb") as file:
                    os.fsync(file.fileno())
                draft.rename(wal / name)


def oldest_position(home: Home) -> int | None:
    with Postgres(home) as postgres:
        return min((start for _, _, start in postgres.run(SLOTS) if start), default=None)


def is_hoarding(held_bytes: int, room_bytes: int) -> bool:
    return held_bytes >= max(HELD_BYTES_LEAST, room_bytes // 4)


def watch(state: State) -> None:
    if state.role == "starting":
        return state.note(lost_slots="", full_slot="", full_slot_bytes="")
    with Postgres(state.home) as postgres:
        rows, end = postgres.run(SLOTS), postgres.value(END)
    marked = json.loads(state.keys.get(KEY, "{}")).get("lost", []) if state.leads() else []
    lost = [name for name, is_lost, start in rows if is_lost or (name in marked and not start)]
    held = [(start, name) for name, is_lost, start in rows if start and not is_lost]
    start, oldest = min(held, default=(end, ""))
    is_full = state.room_bytes is not None and is_hoarding(end - start, state.room_bytes)
    state.note(
        lost_slots=", ".join(sorted(lost)),
        full_slot=oldest if is_full else "",
        full_slot_bytes=str((end - start) // SEGMENT_BYTES * SEGMENT_BYTES) if is_full else "",
    )
    if state.leads():
        fetch_wal(state.home, state.timeline, start, end)
