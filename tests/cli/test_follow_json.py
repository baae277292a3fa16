"""asterias import --follow with JSON documents. Neither Debian nor conda-forge has RedisJSON, so a
scripted primary stands in for it. That module replicates each write in the client's own words."""
import contextlib
import json
import signal
import socketserver
import subprocess
import threading

import pytest
from _cluster import ASTERIAS, HOST
from _resp import encode, send
from _tap import PATIENCE, poll

HISTORY = 40 * "a"
TEXT = b'{"items":[1,2,3],"total":1.5,"note":"a","paid":false,"old":{"x":1}}'
MODULE = bytes.fromhex("8145e25238df912c03")  # ReJSON-RL in version 3, which is text
VALUE = MODULE + b"\x05" + (0x4000 | len(TEXT)).to_bytes(2, "big") + TEXT + b"\x00"
SNAPSHOT = b"REDIS0011\xfe\x00\x07\x05order" + VALUE + b"\xff" + bytes(8)
WRITES = [
    ("SELECT", 0),
    ("JSON.ARRAPPEND", "order", "$.items", 4, 5),
    ("JSON.ARRINSERT", "order", "$.items", 0, 0),
    ("JSON.ARRPOP", "order", "FORMAT", "EXPAND", "$.items"),
    ("JSON.ARRTRIM", "order", "$.items", 0, 3),
    ("MULTI",),
    ("JSON.NUMINCRBY", "order", "$.total", 2),
    ("JSON.NUMMULTBY", "order", "$.total", 3),
    ("EXEC",),
    ("json.strappend", "order", "$.note", '"b"'),
    ("JSON.TOGGLE", "order", "$.paid"),
    ("JSON.CLEAR", "order", "$.old"),
    ("JSON.MERGE", "order", "$", '{"by":"ann"}'),
    ("JSON.MSET", "one", "$", "[1,2]", "gone", "$", "{}"),
    ("JSON.SET", "one", "$[0]", "null", "XX"),
    ("JSON.FORGET", "one", "$[1]"),
    ("JSON.DEL", "gone"),
]
STREAM = b"".join(encode(*words) for words in WRITES)


class Primary(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(ConnectionError):
            while head := self.rfile.readline():
                lines = [self.rfile.readline() for _ in range(2 * int(head[1:]))]
                self.wfile.write(self.answer([line.strip() for line in lines[1::2]]))

    @staticmethod
    def answer(words):
        if words[0] == b"PSYNC":
            return f"+FULLRESYNC {HISTORY} 0\r\n${len(SNAPSHOT)}\r\n".encode() + SNAPSHOT + STREAM
        if words[0] == b"INFO":
            info = f"master_replid:{HISTORY}\r\nmaster_repl_offset:{len(STREAM)}\r\n"
            info += "db0:keys=2,expires=0\r\n"
            return f"${len(info)}\r\n{info}\r\n".encode()
        return b"" if words[:2] == [b"REPLCONF", b"ACK"] else b"+OK\r\n"


@pytest.fixture(name="url")
def fixture_url():
    with socketserver.ThreadingTCPServer((HOST, 0), Primary) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield "redis://{}:{}".format(*server.server_address)
        server.shutdown()


@pytest.mark.cluster(nodes=1)
def test_documents_are_copied_and_their_writes_are_followed(cluster, url):
    node = cluster.nodes[0].resp
    words = [ASTERIAS, "import", url, "--follow", "--json", "--node", cluster.endpoints()]
    with subprocess.Popen(words, stdout=subprocess.PIPE) as importer:
        try:
            poll(lambda: send(node, [("EXISTS", "one")]) == [1], PATIENCE, "the writes")
        finally:
            importer.send_signal(signal.SIGTERM)
        result = json.loads(importer.communicate(timeout=PATIENCE)[0])
    assert (result["caught_up"], result["imported"], result["copied_again"]) == (True, 1, 0)
    order, one, gone = send(node, [("JSON.GET", key) for key in ("order", "one", "gone")])
    changed = {"items": [0, 1, 2, 3], "total": 10.5, "note": "ab", "paid": True}
    assert json.loads(order) == changed | {"old": {}, "by": "ann"}
    assert (one, gone) == (b"[null]", None)
