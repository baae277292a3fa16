"""Commands that came with Redis 7.2 to 8.8, and the replies of Redis 8.8.

`./dev soak redis8` checks protocols/resp/redis-8.8.txt against that server.
"""
import pathlib
import re

from _resp import Error, pipeline

FILE = pathlib.Path(__file__).parent / "protocols/resp/redis-8.8.txt"
WAYS = ("plain", "transaction", "script")


def shown(reply):
    if isinstance(reply, list):
        return "[" + " ".join(map(shown, reply)) + "]"
    if isinstance(reply, bytes):
        return f'"{reply.decode()}"'
    return "nil" if reply is None else f"-{reply}" if isinstance(reply, Error) else str(reply)


def ask(client, words, way):
    if way == "transaction":
        return pipeline(client, ["multi"], words, ["exec"])[2][0]
    if way == "script":
        keys = client.call("command", "getkeys", *words)
        return client.call("eval", "return redis.call(unpack(ARGV))", len(keys), *keys, *words)
    return pipeline(client, words)[0]


def check_replies(client, way):
    """Errors are asked for plainly, and so are numbers that are too long for Lua."""
    client.call("flushall")
    for line in FILE.read_text().splitlines():
        if line.startswith("#"):
            continue
        command, wanted = line.split(" => ")
        is_plain = re.search(r"^-[A-Z]|\d{19}", wanted)
        found = shown(ask(client, command.split(), "plain" if is_plain else way))
        assert re.fullmatch(re.escape(wanted).replace(r"\?", r"\d+"), found), (line, found)
