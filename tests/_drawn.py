"""Random commands on hashes, lists, sets and sorted sets, and on their keys, drawn from a seed.

Each line of COMMANDS is a command. A word in capitals is a placeholder (Draw.make_placeholders).
`a/b/-` is one of these words, or nothing for `-`, and `:` joins words that belong together. The key
of a command nearly always begins with the letter of its type, so that most commands find that type.
"""
import random

FAR = 4_000_000_000  # seconds since 1970: a deadline that does not pass

# By type, and by what a command does to the size of a collection. In the sorted sets of keys that
# begin with `n`, all scores are 0, because ranges of names are specified only there.
COMMANDS = {
    "hash": {
        "grow": """
            hset H PAIRS
            hset H PAIRS
            hmset H PAIRS
            hsetnx H M V
            hincrby H M I
            hincrbyfloat H M R
        """,
        "shrink": """
            hdel H MANY
            hdel H MANY
            hdel H ALL
        """,
        "read": """
            hget H M
            hmget H M M M
            hexists H M
            hlen H
            hstrlen H M
            hgetall H
            hkeys H
            hvals H
            hrandfield H
            hrandfield H I withvalues/-
            hscan H 0 count:100000 match:GLOB/-
        """,
    },
    "list": {
        "grow": """
            rpush L MANY
            lpush L MANY
            rpushx L MANY
            lpushx L M
            linsert L before/after M M
            lset L I M
            sort L/Z by:nosort/by:PATTERN desc/- limit:I:I/- store L
            lmove L L left/right left/right
            rpoplpush L L
            blmove L L left/right left/right TIME
            brpoplpush L L TIME
        """,
        "shrink": """
            lpop L I/-
            rpop L I/-
            ltrim L I I
            lrem L I M
            lmpop 2 L L left/right count:I/-
            blpop L L TIME
            brpop L TIME
            blmpop TIME 2 L L left/right count:I/-
        """,
        "read": """
            llen L
            lindex L I
            lrange L I I
            lrange L 0 -1
            sort_ro L by:PATTERN desc/- limit:I:I/- get:#/- get:PATTERN/-
            sort L/S/Z by:PATTERN/- asc/desc/- limit:I:I/- get:PATTERN/-
            lpos L M rank:I/- count:I/- maxlen:I/-
        """,
    },
    "set": {
        "grow": """
            sadd S MANY
            sadd S MANY
            sunionstore S S S
            sinterstore S S S
            sdiffstore S S S
            smove S S M
        """,
        "shrink": """
            srem S MANY
            srem S ALL
            spop S
            spop S I
        """,
        "read": """
            smembers S
            scard S
            sismember S M
            smismember S M M M
            sinter S S
            sunion S S
            sdiff S S S
            sintercard 2 S S limit:I/-
            srandmember S
            srandmember S I
            sscan S 0 count:100000 match:GLOB/-
        """,
    },
    "sortedset": {
        "grow": """
            zadd Z SCORED
            zadd Z SCORED
            zadd Z nx/xx/- gt/lt/-/- ch/- SCORED
            zadd Z nx/xx/- gt/lt/- incr R M
            zincrby Z R M
            zunionstore Z 2 Z S/Z weights:R:R/- aggregate:HOW/-
            zinterstore Z 2 Z S/Z weights:R:R/- aggregate:HOW/-
            zdiffstore Z 2 Z S/Z
            zrangestore Z Z I I rev/-
            zrangestore Z Z B B byscore rev/- limit:I:I/-
            zadd N ZEROES
            zadd N ZEROES
            zrangestore N N X X bylex rev/- limit:I:I/-
            sadd N M
        """,
        "shrink": """
            zrem Z MANY
            zrem Z ALL
            zpopmin Z I/-
            zpopmax Z I/-
            zmpop 2 Z Z min/max count:I/-
            bzpopmin Z Z TIME
            bzpopmax Z TIME
            bzmpop TIME 2 Z Z min/max count:I/-
            zremrangebyrank Z I I
            zremrangebyscore Z B B
            zremrangebylex N X X
            zrem N ALL
            del N
        """,
        "read": """
            zrange Z I I rev/- withscores/-
            zrange Z B B byscore rev/- limit:I:I/- withscores/-
            zrange N X X bylex rev/- limit:I:I/-
            zrevrange Z I I withscores/-
            zrangebyscore Z B B withscores/- limit:I:I/-
            zrevrangebyscore Z B B withscores/- limit:I:I/-
            zrangebylex N X X limit:I:I/-
            zrevrangebylex N X X limit:I:I/-
            zcard Z
            zcount Z B B
            zlexcount N X X
            zscore Z M
            zmscore Z M M M
            zrank Z M
            zrevrank Z M
            zunion 2 Z S/Z weights:R:R/- aggregate:HOW/- withscores/-
            zinter 2 Z S/Z weights:R:R/- aggregate:HOW/- withscores/-
            zdiff 2 Z S/Z withscores/-
            zintercard 2 Z S/Z limit:I/-
            zrandmember Z
            zrandmember Z I withscores/-
            zscan Z 0 count:100000 match:GLOB/-
        """,
    },
    "key": {
        "grow": """
            set K V
            append K V
            set K LONG get/-
            append K LONG
            setrange K OFFSET V/LONG
            copy K K replace/-
            copy H H replace/-
            copy L L replace/-
            copy S S replace/-
            copy Z Z replace/-
            copy N N replace/-
            persist ANY
        """,
        "shrink": """
            del ANY ANY
            unlink ANY
            getdel ANY
            expire ANY -1
            set ANY V
            rename H H
            rename L L
            rename S S
            rename Z Z
            rename N N
            renamenx K K
        """,
        "read": """
            type ANY
            exists ANY ANY ANY
            touch ANY ANY
            get ANY
            strlen ANY
            getrange K OFFSET OFFSET
            expireat ANY SECONDS nx/xx/gt/lt/-
            pexpireat ANY MILLISECONDS
            expiretime ANY
            pexpiretime ANY
        """,
    },
}

MEMBERS = [b"", b"0", b"-7", b"3.0", b"\x00", b"\r\n", bytes(range(256)), b"long" * 60]
MEMBERS += [b"%d" % i for i in range(1, 60)] + [b"m%d" % i for i in range(60, 400)]
KEYS = {letter: [f"{letter}{i}".encode() for i in range(3)] for letter in "hlsznk"}
ANY_KEY = [key for keys in KEYS.values() for key in keys]
TYPES = {b"h": b"+hash", b"l": b"+list", b"s": b"+set", b"z": b"+zset", b"n": b"+zset"}
MIXED_KEYS = [key for key in ANY_KEY if key not in KEYS["n"]]
SIZES = [0, 1, 1, 2, 2, 3, 4, 5, 8, 20, 60, 130, 300]
EXTREMES = [
    2**63 - 1,
    -(2**63),
    2**63,
    2**31,
]  # not -2**31, which may ask for so many members
SCORES = b"0 1 2 3 5 8 -1 -4 0.5 2.25 0.1 1e3 1e300 12345678901234567 inf -inf -0 +7 0x10"
SCORES = SCORES.split()
STRANGE = b"||x| 1|01|+1|1.5|-1|0|nan|inf|(|[|(1|[a|-|+|\xff\xfe|withscores|limit|count|weights"
STRANGE = STRANGE.split(b"|") + [b"%d" % number for number in EXTREMES]
# These get no strange words: a deadline must be the same, strings have another limit than in Redis,
# and a set that is not sorted has any order.
UNCHANGED = {b"expire", b"setrange", b"sort", b"sort_ro"}


def lines_of(text, known):
    lines = [line.split() for line in text.strip().splitlines()]
    return [words for words in lines if words[0] in known]


def names():
    """All commands that can be drawn."""
    parts = [text for kind in COMMANDS.values() for text in kind.values()]
    return {line.split()[0] for text in parts for line in text.strip().splitlines()}


class Draw:
    """Commands as lists of bytes. `known`: the names that may be drawn."""

    def __init__(self, seed, known):
        self.known = known
        self.prng = random.Random(seed)
        self.lines = {
            part: [lines_of(kind[part], known) for kind in COMMANDS.values()]
            for part in ("grow", "shrink", "read")
        }
        self.season = "grow"
        self.many = 1  # members at a time
        self.time = b"0"
        self.placeholders = self.make_placeholders()

    def make_placeholders(self):
        """Functions that return the words in place of one."""
        p, choice = self.prng, self.prng.choice

        def members():
            return p.choices(MEMBERS, k=p.randint(1, self.many))

        def key(letter):
            return lambda: [choice(KEYS[letter] if p.random() < 0.97 else MIXED_KEYS)]

        return {letter.upper(): key(letter) for letter in KEYS} | {
            "N": lambda: [choice(KEYS["n"])],
            "ANY": lambda: [choice(ANY_KEY)],
            "M": lambda: [choice(MEMBERS)],
            "MANY": members,
            "ALL": lambda: MEMBERS,
            "PAIRS": lambda: [word for member in members() for word in (member, self.value())],
            "SCORED": lambda: [word for member in members() for word in (choice(SCORES), member)],
            "ZEROES": lambda: [word for member in members() for word in (b"0", member)],
            "V": lambda: [self.value()],
            "LONG": lambda: [p.randbytes(p.randrange(40_000))],
            "OFFSET": lambda: [b"%d" % p.randrange(70_000)],
            "PATTERN": lambda: [choice([b"k*", b"h*->1", b"h*->m70", b"*"])],
            "I": lambda: [self.integer()],
            "R": lambda: [choice(SCORES)],
            "B": lambda: [choice([b"", b"("]) + choice([b"-inf", b"+inf", choice(SCORES)])],
            "X": lambda: [self.bound_of_names()],
            "GLOB": lambda: [choice([b"*", b"m1*", b"?", b"[0-3]*", b"*\\*", b"", b"m[^1]5"])],
            "HOW": lambda: [choice([b"sum", b"min", b"max", b"MIN", b"avg"])],
            "TIME": lambda: [self.time],
            "SECONDS": lambda: [b"%d" % (FAR + p.randrange(5))],
            "MILLISECONDS": lambda: [b"%d" % (FAR * 1000 + p.randrange(5000))],
        }

    def turn(self):
        """Another season: collections grow by few or many members at a time, or they shrink."""
        self.season = self.prng.choice(["grow", "grow", "shrink"])
        self.many = self.prng.choice([1, 4, 40, 300])

    def command(self, in_transaction=False):
        p = self.prng
        # A command that finds nothing waits until its time is over, but not in a transaction.
        self.time = b"0" if in_transaction else b"0.001"
        part = p.choices([self.season, "grow", "shrink", "read"], [8, 3, 1, 10])[0]
        line = p.choice(p.choice([kind for kind in self.lines[part] if kind]))
        words = []
        for choices in line:
            for word in p.choice(choices.split("/")).split(":"):
                if word in self.placeholders:
                    words += self.placeholders[word]()
                elif word != "-":
                    words.append(word.encode())
        if p.random() < 0.08 and (in_transaction or not words[0].startswith(b"b")):
            words = self.made_strange(words)
        if words[0] == b"lpos":  # Redis 7.0 cannot negate this rank
            words = [word for word in words if word != b"%d" % -(2**63)]
        return words

    def made_strange(self, words):
        """The command with a word more, a word less, or a word that does not fit."""
        p = self.prng
        if words[0] in UNCHANGED or any(word in KEYS["n"] for word in words):
            return words
        how = p.choice(["less", "more", "other", "other", "other"])
        if how == "less" or words[0].endswith(b"scan"):
            return words[:-1]
        if how == "more" and not words[0].endswith((b"zrank", b"zrevrank")):  # 7.0 lacks WITHSCORE
            return [*words, p.choice(STRANGE)]
        at = p.randrange(1, len(words))
        if words[at - 1] == b"aggregate":  # 7.0 lacks COUNT
            return words
        return [*words[:at], p.choice(STRANGE), *words[at + 1 :]]

    def value(self):
        p = self.prng
        size = p.choice([10, 10, 10, 100, 100, 5000 if self.many < 40 else 200])
        return p.choice([b"%d" % p.randrange(-99, 99), b"2.5", p.randbytes(p.randrange(size))])

    def integer(self):
        p = self.prng
        return (
            p.choice(STRANGE)
            if p.random() < 0.03
            else b"%d" % (p.choice(SIZES) * p.choice([1, 1, -1]))
        )

    def bound_of_names(self):
        p = self.prng
        name = p.choice(MEMBERS)
        return (
            p.choice(STRANGE)
            if p.random() < 0.05
            else p.choice([b"-", b"+", b"[" + name, b"(" + name])
        )
