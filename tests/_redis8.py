"""Asterias answers the commands of Redis 7.0 as that version does, which Debian 12 has. Debian 13
has Redis 8.0. This file names where that version differs from 7.0, so that the comparisons can run
with it. With 7.0 none of it applies."""
import subprocess

import redis
from _resp import Resp


def installed_version():
    """Of redis-server, such as "7.0". None if there is none."""
    try:
        about = subprocess.run(["redis-server", "--version"], capture_output=True, text=True)
    except FileNotFoundError:
        return None
    return ".".join(about.stdout.partition(" v=")[2].split(".")[:2])


VERSION = installed_version()
CAN_COMPARE = VERSION in ("7.0", "8.0")
IS_PEER = VERSION == "8.0"

# What 7.0 answers in tests/protocols/resp/test_redis_compat.py, where 8.0 answers something else.
GETKEYS_ARITY = b"-ERR wrong number of arguments for 'command|getkeys' command\r\n"
REPLIES_OF_7 = {
    b"command getkeys multi": GETKEYS_ARITY,
    b"command getkeys exec": GETKEYS_ARITY,
    b"command getkeys flushall": GETKEYS_ARITY,
    b"scan ": b"*2\r\n$1\r\n0\r\n*1\r\n$1\r\nk\r\n",  # 8.0 refuses an empty cursor
}
# In a transaction 8.0 sends no reply for a failed login, so that the reply to EXEC is incomplete.
UNANSWERED_IN_TRANSACTION = ([b"auth", b"nobody", b"z"], [b"hello", b"2", b"auth", b"nobody", b"z"])
ARITY_OF_7 = {b"command|getkeys": -4}
# Scripts may call these commands here and in 8.0.
NO_SCRIPT_IN_7 = b"blmove blpop brpop brpoplpush bzpopmax bzpopmin wait".split()
NOT_WHILE_LOADING_IN_7 = (b"cluster|shards", b"cluster|slots")
# 8.0 passes a script's number to a command in its shortest form, and 7.0 with 17 digits.
OTHER_EXPRESSIONS = ("redis.call('echo', 0.1)",)
# 8.0 ends these waits with WRONGTYPE, because it runs the whole command again for the second key.
OTHER_WAITS = (
    "blpop q1 q2 2 | set q1 x | rpush q2 a b",
    "bzpopmin q1 q2 2 | rpush q1 x | zadd q2 1 a",
    "blmpop 2 2 q1 q2 left | zadd q1 1 x | rpush q2 a b",
)


def has_code(error, code):
    """Whether an error of redis-py has this code. Debian 13's redis-py turns it into a class."""
    if redis.VERSION < (5,):
        return str(error).startswith(f"{code} ")
    classes = {"OOM": redis.OutOfMemoryError, "WRONGPASS": redis.AuthenticationError}
    return isinstance(error, classes[code])


def later_commands(address):
    """The names of the server's commands that 7.0 lacks."""
    with Resp(address) as client:
        listed = client.call("command", "docs")
    about = {name: dict(zip(one[::2], one[1::2])) for name, one in zip(listed[::2], listed[1::2])}
    return {
        name.decode()
        for name, one in about.items()
        if b"module" in one or [int(n) for n in one[b"since"].split(b".")[:2]] > [7, 0]
    }


def answered(commands):
    """The commands of a script, without those that would leave the comparison waiting."""
    kept, in_transaction = [], False
    for words in commands:
        if words[0] in (b"multi", b"exec", b"discard", b"reset"):
            in_transaction = words[0] == b"multi"
        if not (in_transaction and words in UNANSWERED_IN_TRANSACTION):
            kept.append(words)
    return kept


def comparable(commands, replies):
    """The replies, and apart from them the pushed messages: 8.0 answers PUBLISH before it pushes
    the message to the same client. A DUMP is without its last 10 bytes: version and checksum."""
    cut = [
        reply[:-12] if words[0] == b"dump" and reply[:1] == b"$" and len(reply) > 12 else reply
        for words, reply in zip(commands, replies)
    ]
    return sorted(cut, key=lambda reply: reply[:1] == b">")


def described_as_in_7(name, arity, flags, *rest):
    if name in NOT_WHILE_LOADING_IN_7:
        flags = [flag for flag in flags if flag != "loading"]
    return [ARITY_OF_7.get(name, arity), flags, *rest]


def differs(words):
    """Whether 8.0 may answer this command of tests/_drawn.py differently."""
    name = words[0]
    if name in (b"lset", b"lindex"):  # it takes the largest index for the last element
        return any(word.lstrip(b"-").isdigit() and abs(int(word)) >= 2**31 for word in words[2:3])
    if name.startswith(b"b"):  # it has another error for a timeout that is too large
        return any(word == b"inf" or (word.isdigit() and int(word) > 2**53) for word in words)
    if not name.startswith(b"z") or not (b"range" in name or name == b"zcount"):
        return False
    if any(a == b"limit" and b.startswith(b"-") for a, b in zip(words, words[1:])):
        return True  # it takes a negative offset
    # It parses the bounds of scores without strtod, so it refuses these.
    return any(word.removeprefix(b"(") in (b"0x10", b" 1", b"") for word in words)
