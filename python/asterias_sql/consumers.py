"""Passes the connections of consumers of changes from the SQL ports on to PostgreSQL.

1. PostgreSQL checks the application's login on an ordinary connection. A second connection then has
   the application's reader (readers.py), and takes only logical commands on the database's slots.
2. A consumer receives nothing that a failover could lose, so it is never ahead of the next primary.
   Nor can it confirm a later position, so it confirms no commit even under the name of a standby.
3. A consumer learns of its new slot only when a failover would keep that slot (keeping.py)."""
import asyncio
import contextlib
import re
import select
import socket
import ssl
import struct
from collections.abc import Callable

import psycopg2

from . import keeping, readers, slots
from .claims import Claim, Turns
from .connection import AsteriasError
from .home import Refusal, say
from .places import SOCKETS
from .postgres import Postgres

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]
TLS_REQUEST, GSS_REQUEST = struct.pack("!I", 80877103), struct.pack("!I", 80877104)
LOGIN_SECONDS, LOGIN_BYTES_MOST, MESSAGE_BYTES_MOST, BATCH_BYTES = 60, 10_000, 16 << 20, 1 << 20
DRAIN_SECONDS = 5
ANSWERED = (3, 5, 10, 11)  # the requests of a login to which the client replies
SPACES = " \t\n\r\f\v"
# PostgreSQL would load any library that a consumer names.
PLUGINS = ("pgoutput", "test_decoding", "wal2json", "decoderbufs")
NAME = r'("[a-z0-9_]{1,63}"|\w{1,63})(?=[\s;(\0])'
CREATE = rf"CREATE_REPLICATION_SLOT\s+{NAME}\s+(?:TEMPORARY\s+)?LOGICAL\s+{NAME}"
USE = rf"START_REPLICATION\s+SLOT\s+{NAME}\s+LOGICAL\s|(?:DROP|ALTER)_REPLICATION_SLOT\s+{NAME}"
MISNAMED = r'\w+\s+(SLOT\s+)?("(?![a-z0-9_]{1,63}")|\w{64})'
# PostgreSQL lets only a superuser own such a publication. Debezium sends the timeout with it.
PUBLISH = (
    r"\s*(?P<before>SET\s+statement_timeout\s*=\s*\d+\s*;)?\s*"
    r"(?:(?P<create>CREATE)\s+PUBLICATION|DROP\s+PUBLICATION(?:\s+IF\s+EXISTS)?)\s+"
    r'(?:"(?P<quoted>[^"\0]{1,63})"|(?P<plain>[a-z_][\w$]{0,62}))'
    r"(?(create)\s+FOR\s+ALL\s+TABLES(?P<options>\s+WITH\s*\([\w\s=,']*\))?)[;\s]*\0"
)
AT_ONCE = "do $$begin raise notice 'this has taken effect, and a rollback does not undo it'; end$$"
IS_FOR_ALL = "select from pg_publication where puballtables and pubname = %s"
REFUSE = """do $$begin raise using errcode = '{}',
    message = pg_catalog.convert_from(pg_catalog.decode('{}', 'hex'), 'UTF8'); end$$\0"""
FORBIDDEN = "insufficient_privilege"
FREE_SENDERS = """
    select current_setting('max_wal_senders')::int - count(*) from pg_stat_replication
    where usename !~ '^(asterias_replication|postgres|asterias_reader_[0-9]+)$'"""


def message(kind: bytes, body: bytes) -> bytes:
    return kind + struct.pack("!I", len(body) + 4) + body


async def read_body(stream: Stream, bytes_most: int) -> bytes:
    (length,) = struct.unpack("!I", await stream[0].readexactly(4))
    if not 4 <= length <= bytes_most:
        raise Refusal("a message has an invalid length")
    return await stream[0].readexactly(length - 4)


async def read_message(stream: Stream, bytes_most: int) -> tuple[bytes, bytes]:
    return await stream[0].readexactly(1), await read_body(stream, bytes_most)


def startup(version: bytes, wishes: dict[str, str]) -> bytes:
    text = "".join(f"{name}\0{value}\0" for name, value in wishes.items())
    return message(b"", version + text.encode() + b"\0")


def refusal(condition: str, text: str) -> bytes:
    """A query with which PostgreSQL sends this error in its turn."""
    return REFUSE.format(condition, text.encode().hex()).encode()


def has_hung_up(writer: asyncio.StreamWriter) -> bool:
    """Also sees a close that unread data precedes."""
    if writer.is_closing():
        return True
    (poller := select.poll()).register(writer.get_extra_info("socket"), select.POLLRDHUP)
    return bool(poller.poll(0))


def slot_in(query: str) -> list[str]:
    """The slot of a logical command, and the plugin if it creates that slot. Otherwise empty."""
    found = re.match(CREATE, query, re.ASCII) or re.match(USE, query, re.ASCII)
    return [word.strip('"').lower() for word in found.groups() if word] if found else []


def objection(
    query: str,
    database: str,
    owner_of: Callable[[str], str | None],
    has_room: Callable[[str], bool],
) -> tuple[str, str] | None:
    """Why a reader may not send the query, as PostgreSQL's name of the condition and a text.
    Clients go on after some conditions. `owner_of` returns the database of a slot, with `lost `
    before it if the slot is given up, or None if there is no such slot."""
    query = query.lstrip(SPACES)
    # No statement of SQL has an underscore in its first word, and all commands but SHOW have one.
    if not re.match(r"[A-Za-z]*_", query) or re.match(r"IDENTIFY_SYSTEM\b", query):
        return None
    if re.match(MISNAMED, query, re.ASCII):
        return "invalid_name", "the name of a slot has 1 to 63 of the characters a-z, 0-9 and _"
    if not (words := slot_in(query)):
        return FORBIDDEN, "this login may read only the logical changes of its database"
    name, *plugin = words
    owner = owner_of(name)
    if owner == f"lost {database}" and not query.startswith("DROP"):
        return "object_not_in_prerequisite_state", (
            f"the replication slot {name} has lost changes. Drop it, and let the consumer copy "
            "the tables again"
        )
    if name.startswith(slots.ANCHOR) or owner not in (None, database, f"lost {database}"):
        return FORBIDDEN, f"the replication slot {name} belongs to another database"
    if not plugin and not owner:
        return "undefined_object", f"the replication slot {name} does not exist"
    if plugin and plugin[0] not in PLUGINS:
        return FORBIDDEN, f"this login may use only the plugins {', '.join(PLUGINS)}"
    if plugin and owner:
        return "duplicate_object", f"the replication slot {name} already exists"
    if plugin and not has_room(name):
        return "configuration_limit_exceeded", "no slot is free; raise max_replication_slots"
    return None


def limited(feedback: bytes, safe: int) -> bytes:
    """A status update has three positions after its letter."""
    positions = (min(one, safe) for one in struct.unpack_from("!QQQ", feedback, 1))
    return b"r" + struct.pack("!QQQ", *positions) + feedback[25:]


class Consumer:
    """It has a thread of its own, so a short query may block."""

    def __init__(self, kept: keeping.Keeping, postgres: Postgres, client: Stream) -> None:
        self.kept, self.home, self.postgres, self.client = kept, kept.home, postgres, client
        self.database, self.reader, self.safe = "", "", 0
        self.turns, self.is_admitted = Turns(), False
        self.last_change = 0  # the number of the last request that may change a slot, or 0
        self.opened = [client]
        self.claim: Claim | None = None
        self.sender: Stream | None = None  # the reader's connection

    async def run(self) -> None:
        tasks: list[asyncio.Task[None]] = []
        try:
            server = await self._admit()
            self.is_admitted = True
            tasks += [asyncio.create_task(way(server)) for way in (self._pass_up, self._pass_down)]
            for ended in (await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED))[0]:
                ended.result()
        except (Refusal, AsteriasError, psycopg2.Error) as error:
            say(f"ending the connection of a consumer: {(text := ' '.join(str(error).split()))}")
            if not self.is_admitted:  # later, this could land inside a message
                self.client[1].write(message(b"E", f"SFATAL\0C08004\0M{text}\0\0".encode()))
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            self.client[1].close()
            await self._release()
            for _, writer in self.opened:
                writer.close()
            await asyncio.wait_for(self.client[1].wait_closed(), LOGIN_SECONDS)

    async def _release(self) -> None:
        """PostgreSQL runs the commands that it has received, also when their client is gone."""
        with contextlib.suppress(OSError):
            if self.sender:
                self.sender[1].write_eof()
                while await self.sender[0].read(BATCH_BYTES):
                    pass
        if self.claim:
            with self.kept.lock:
                self.kept.claims.release(self.claim)

    async def _admit(self) -> Stream:
        async with asyncio.timeout(LOGIN_SECONDS):
            opening = await self._read_opening()
            version, words = opening[:4], opening[4:].decode().split("\0")[:-2]
            wishes = dict(zip(words[::2], words[1::2]))
            if version[:2] != b"\0\3" or wishes.get("replication") != "database":
                raise Refusal("this port takes only consumers of changes")
            if not self.kept.state.leads():
                raise Refusal("this replica is not the primary")
            login = wishes.get("user", "")
            self.database = wishes.get("database") or login
            self.reader = readers.reader_of(self.postgres, login, self.database) or ""
            options = readers.options_for(self.postgres, login, self.database, bool(self.reader))
            wishes["options"] = f"{options} {wishes.get('options', '')}"
            wishes["database"] = self.database
            first = wishes | {"replication": "false"} if self.reader else wishes
            server = await self._log_in(startup(version, first))
        self.kept.save(self.postgres)
        while not slots.fetch_all(self.kept.state, self.postgres):
            pass
        if not self.reader:
            self.client[1].write(message(b"R", bytes(4)))
            return server
        server[1].write(message(b"X", b""))
        # The standbys and the base backup must find a sender.
        with self.kept.lock:
            free = self.postgres.value(FREE_SENDERS) - len(self.kept.claims.open)
            if free <= int(self.kept.state.settings["copies"]) + 1:
                raise Refusal("the server has too many consumers; raise max_wal_senders")
            self.claim = self.kept.claims.add(self.database)
        readers.confine(self.home, self.reader, self.database)
        path = f"{SOCKETS}/.s.PGSQL.{self.home.port}"
        self.opened.append(server := await asyncio.open_unix_connection(path, limit=BATCH_BYTES))
        self.sender = server
        # With `role`, the application owns the publications that its consumer creates.
        server[1].write(startup(version, wishes | {"user": self.reader, "role": login}))
        while (reply := await read_message(server, LOGIN_BYTES_MOST))[0] == b"v":
            pass  # the client has had this one from the first connection
        self.client[1].write(message(*reply))
        return server

    async def _read_opening(self) -> bytes:
        writer = self.client[1]
        requests = TLS_REQUEST, GSS_REQUEST
        while (body := await read_body(self.client, LOGIN_BYTES_MOST)) in requests:
            is_tls = body == TLS_REQUEST and not writer.get_extra_info("ssl_object")
            writer.write(b"S" if is_tls else b"N")
            if is_tls:
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                tls.load_cert_chain(self.home.certificate)
                await writer.start_tls(tls)
        return body

    async def _log_in(self, opening: bytes) -> Stream:
        """PostgreSQL has the same certificate, so channel binding holds. The client does not
        receive the message of success yet."""
        server = await asyncio.open_connection(self.home.host, self.home.port, limit=BATCH_BYTES)
        self.opened.append(server)
        if self.client[1].get_extra_info("ssl_object"):
            server[1].write(message(b"", TLS_REQUEST))
            await server[0].readexactly(1)
            tls = ssl.create_default_context(cafile=self.home.certificate)
            tls.check_hostname = False
            await server[1].start_tls(tls)
        server[1].write(opening)
        while True:
            kind, body = await read_message(server, LOGIN_BYTES_MOST)
            request = int.from_bytes(body[:4], "big") if kind == b"R" else None
            # The right to connect to the database is checked after the password.
            if (kind == b"Z") if self.reader else (request == 0):
                return server
            if kind in b"Ev" or request:
                self.client[1].write(message(kind, body))
            if request in ANSWERED:
                server[1].write(message(*await read_message(self.client, LOGIN_BYTES_MOST)))

    async def _pass_up(self, server: Stream) -> None:
        while True:
            kind, body = await read_message(self.client, MESSAGE_BYTES_MOST)
            self.turns.note_request(kind)
            if kind == b"Q":
                body = self._judged(body)
            elif kind == b"d" and self.reader:
                if body[:1] != b"r":  # the feedback of a standby, or the data of COPY FROM
                    raise Refusal("a consumer may send only its position")
                body = limited(body, self.safe)
            server[1].write(message(kind, body))
            await server[1].drain()

    def _judged(self, body: bytes) -> bytes:
        """Returns the query, or one that answers in its place."""
        query = body.decode("latin-1")
        if changes_slot := re.match(r"\s*(CREATE|DROP|ALTER)_REPLICATION_SLOT", query):
            self.last_change = self.turns.asked
        if not self.claim:
            return body
        found = re.fullmatch(PUBLISH, body.decode(errors="replace"), re.ASCII | re.IGNORECASE)
        try:
            if found and self._publish(found):
                return f"{found['before'] or ''} {AT_ONCE}\0".encode()
        except psycopg2.Error as error:
            if not error.pgcode:
                raise
            return refusal(error.pgcode, error.diag.message_primary or "")
        if changes_slot:
            self.kept.save(self.postgres)  # a lost slot may have waited for room
        with self.kept.lock:
            if reason := objection(query, self.database, self._owner_of, self._has_room):
                return refusal(*reason)
            for slot in slot_in(query := query.lstrip(SPACES))[:1]:
                self.kept.claims.note(self.claim, query, slot)
        return body

    def _publish(self, found: re.Match[str]) -> bool:
        """False if PostgreSQL should answer the reader itself."""
        name = found["quoted"] or found["plain"].lower()
        with Postgres(self.home, self.database) as own:
            if bool(own.run(IS_FOR_ALL, name)) == bool(found["create"]):
                return False
            if found["create"]:
                own.run("create publication {p} for all tables" + (found["options"] or ""), p=name)
            else:
                own.run("drop publication {p}", p=name)
        return True

    def _owner_of(self, slot: str) -> str | None:
        if self.claim and (other := self.kept.claims.other_owner(self.claim, slot)):
            return other
        query = "select database from pg_replication_slots where slot_name = %s"
        for (database,) in self.postgres.run(query, slot):
            return str(database or f"lost {self.kept.known.get(slot, '')}")
        return None

    def _has_room(self, slot: str) -> bool:
        return keeping.has_room(self.postgres, self.kept.claims.created.keys() - {slot})

    async def _pass_down(self, server: Stream) -> None:
        """A batch stems from WAL before the present end, so its positions need no check."""
        while batch := await server[0].read(2 * BATCH_BYTES):
            if self.turns.answered < self.last_change:
                self.kept.save(self.postgres)
            self.turns.note_answers(batch)
            if self.claim and self.last_change and self.turns.answered == self.turns.asked:
                self.last_change = 0
                with self.kept.lock:
                    self.kept.claims.settle(self.claim)
            (end, safe), pause = keeping.positions(self.postgres), 0.001
            while safe < end:
                await asyncio.sleep(pause := min(2 * pause, 0.1))
                safe = keeping.positions(self.postgres)[1]
            self.safe = safe
            self.client[1].write(batch)
            # A consumer that reads nothing must not count any more when its sender has ended.
            while not await self._has_drained():
                if has_hung_up(server[1]):
                    return

    async def _has_drained(self) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(DRAIN_SECONDS):
                await self.client[1].drain()
            return True
        return self.client[1].is_closing()


def serve(kept: keeping.Keeping, peer: socket.socket) -> None:
    async def run(postgres: Postgres) -> None:
        reader = asyncio.StreamReader()
        # With a callback, the protocol takes the server's side of TLS.
        protocol = asyncio.StreamReaderProtocol(reader, lambda *_: None)
        loop = asyncio.get_running_loop()
        transport, _ = await loop.connect_accepted_socket(lambda: protocol, peer)
        writer = asyncio.StreamWriter(transport, protocol, reader, loop)
        await Consumer(kept, postgres, (reader, writer)).run()

    with contextlib.suppress(OSError, EOFError, ValueError, struct.error, psycopg2.Error), peer:
        with Postgres(kept.home) as postgres:
            asyncio.run(run(postgres))
