"""Three nodes and a redis-server 7.0 give the same replies to commands on hashes, lists, sets and
sorted sets. _redis8.py lists what differs if the server is 8.0."""
import collections

import _redis8
import pytest
from _drawn import ANY_KEY, TYPES, Draw, names
from _replies import Client, Step
from _tap import SHORT_PATIENCE, Failure, poll, shorten

pytestmark = pytest.mark.together

REFUSED = (b"-CLUSTERDOWN", b"-TRYAGAIN", b"-SKIPPED", b"-UNKNOWN")
BATCHES_PER_SEASON = 8


@pytest.fixture(scope="module", params=[1, 8], ids=["whole", "8 partitions"])
def cluster(request, start_shared):
    started = start_shared()
    started.is_divided = request.param > 1
    if started.is_divided:
        started.divide(request.param)
    return started


class Run:
    """A command, or the commands of a transaction, with their replies at Asterias."""

    def __init__(self, first, unit, replies):
        self.first = first  # the number of its first step
        self.is_done = len(unit) > 1 and isinstance(replies[-1], list)
        if self.is_done:
            assert len(replies[-1]) == len(unit) - 1, unit
            unit, replies, self.first = unit[1:-1], replies[-1][1:], first + 1
        self.steps = [Step(*one) for one in zip(unit, replies)]
        self.mirrors = [step.mirror() for step in self.steps]
        self.mirror = [words for mirror in self.mirrors for words in mirror]
        if self.is_done:
            self.mirror = [[b"multi"], *self.mirror, [b"exec"]]

    def faults(self, wanted):
        """Takes the replies of Redis to `mirror`, and yields (step, command, what is wrong)."""
        if self.is_done:
            wanted = wanted[-1][1:] if isinstance(wanted[-1], list) else wanted[-1:] * len(wanted)
        for i, (step, mirror) in enumerate(zip(self.steps, self.mirrors)):
            fault = step.fault(wanted[: len(mirror)])
            wanted = wanted[len(mirror) :]
            if fault:
                yield self.first + i, step.words, fault


class Comparison:
    """Sends the same commands to the nodes and to Redis."""

    def __init__(self, cluster, peer, draw):
        self.cluster = cluster
        nodes = [node.resp for node in cluster.nodes]
        self.ours = [Client(address, version) for address in nodes for version in (2, 3)]
        self.theirs = [Client(peer, version) for version in (2, 3)]
        self.draw = draw
        self.sent = collections.deque(maxlen=20_000)
        self.count = 0
        self.restarts = 0
        self.succeeded = set()
        self.start_over()

    def start_over(self):
        poll(lambda: self.ours[0].ask(b"flushall") == b"+OK", SHORT_PATIENCE, "FLUSHALL")
        self.theirs[0].ask(b"flushall")
        self.groups = self.cluster.groups()  # with their leaders

    def send(self, units, at=None):
        """Sends commands and transactions in one pipeline to a node, and then to Redis."""
        if at is None:
            at = self.draw.prng.randrange(len(self.ours))
        replies = self.replies([words for unit in units for words in unit], at)
        for i, reply in enumerate(replies):
            if reply[:1] == b"-" and reply.startswith(REFUSED):
                # What Redis would have to do now is not known.
                step, _, words = self.sent[i - len(replies)]
                print(f"  step {step}, {shorten(b' '.join(words))}: {reply.decode()}")
                self.restarts += 1
                return self.start_over()
        runs = []
        for unit in units:
            runs.append(Run(self.count - len(replies), unit, replies[: len(unit)]))
            replies = replies[len(unit) :]
        wanted = self.theirs[at % 2].exchange([words for run in runs for words in run.mirror])
        for run in runs:
            for step, words, fault in run.faults(wanted[: len(run.mirror)]):
                if words == [b"exec"] and self.cluster.groups() != self.groups:
                    self.restarts += 1  # another leader may count an absent key as changed
                    return self.start_over()
                raise Failure(self.describe(step, words, fault))
            wanted = wanted[len(run.mirror) :]
            self.succeeded |= {s.words[0].decode() for s in run.steps if s.reply[:1] != b"-"}

    def replies(self, commands, at):
        self.sent += [(self.count + i, at, words) for i, words in enumerate(commands)]
        self.count += len(commands)
        try:
            return self.ours[at].exchange(commands)
        except Failure as failure:
            left = self.ours[at].unanswered
            raise Failure(self.describe(self.count - len(left), left[0], failure)) from failure

    def describe(self, step, words, fault):
        """Describes a fault, and prints the commands before it and the last ones on its keys."""
        keys = set(words) & set(ANY_KEY)
        before = [one for one in self.sent if one[0] < step]
        before = [one for one in before if one[0] >= step - 6 or keys & set(one[2])][-12:]
        for number, at, sent in [*before, (step, self.sent[-1][1], words)]:
            line = b" ".join(word[:40] or b'""' for word in sent)
            print(f"  {number}: node {at // 2 + 1}, RESP{at % 2 + 2}: {shorten(line)[2:-1]}")
        return f"step {step}, {shorten(b' '.join(words))}: {fault}"

    def units(self):
        """Commands for one pipeline; often it is a single one."""
        prng, draw = self.draw.prng, self.draw
        units = []
        for _ in range(prng.choice([1, 1, 10, 50, 100])):
            if prng.random() > 0.05:
                units.append([draw.command()])
                continue
            if prng.random() < 0.5:
                units.append([[b"watch", *prng.sample(ANY_KEY, 3)]])
                # Only Redis counts an LTRIM that removes nothing as a change.
                between = [draw.command(), draw.command()]
                units += [[words] for words in between if words[0] != b"ltrim"]
            inside = [draw.command(in_transaction=True) for _ in range(prng.randrange(12))]
            units.append([[b"multi"], *inside, [b"exec"]])
        return units

    def season(self):
        self.draw.turn()
        self.tidy()
        for _ in range(BATCHES_PER_SEASON):
            self.send(self.units())
        self.expire(self.draw.prng.choice(ANY_KEY))
        self.scan(self.draw.prng.choice(ANY_KEY))
        self.send([[[b"keys", b"*"]], [[b"dbsize"]]])

    def tidy(self):
        """Deletes keys with another type than their letter says, which most commands refuse."""
        types = self.theirs[0].exchange([[b"type", key] for key in ANY_KEY])
        wrong = [
            key
            for key, found in zip(ANY_KEY, types)
            if found not in (TYPES.get(key[:1], b"+string"), b"+none")
        ]
        if wrong:
            self.send([[[b"del", *wrong]]])

    def expire(self, key):
        self.send([[[b"pexpire", key, b"1"]]])
        for server in (self.ours[0], self.theirs[0]):
            poll(lambda: server.ask(b"exists", key) == b":0", SHORT_PATIENCE, f"the end of {key}")

    def scan(self, key):
        """Scans a collection in parts, each through another node."""
        name = {b"+hash": b"hscan", b"+set": b"sscan", b"+zset": b"zscan"}
        name = name.get(self.theirs[0].ask(b"type", key))
        if not name:
            return
        cursor, found, at = b"0", [b"*"], 0
        count = b"%d" % self.draw.prng.choice([20, 50, 200])
        while cursor != b"0" or at == 0:
            reply = self.ours[2 * at % 6].ask(name, key, cursor, b"count", count)
            if isinstance(reply, bytes) and reply.startswith(REFUSED):
                return
            cursor, at = reply[1][1:], at + 1
            found += reply[2][1:]
        step = Step([name, key], [b"*", b'"0', found])
        fault = step.fault([self.theirs[0].ask(name, key, b"0", b"count", b"100000")])
        assert not fault, f"step {self.count}: {name.decode()} {key}"

    def contents(self):
        """Compares all keys through each node."""
        for key in ANY_KEY:
            questions = [[b"type", key], [b"get", key], [b"smembers", key], [b"hgetall", key]]
            questions += [[b"lrange", key, b"0", b"-1"], [b"pexpiretime", key]]
            questions += [[b"zrange", key, b"0", b"-1", b"withscores"]]
            for at in range(0, len(self.ours), 2):
                self.send(
                    [[words] for words in questions if words[0].decode() in self.draw.known], at
                )


def known_commands(address):
    return {name[1:].decode() for name in Client(address).ask(b"command", b"list")[1:]}


def test_every_command_of_redis_on_collections_exists_and_is_drawn(cluster, peer):
    wanted = set()
    for category in ("hash", "list", "set", "sortedset"):
        found = Client(peer).ask("command", "list", "filterby", "aclcat", category)
        wanted |= {name[1:].decode() for name in found[1:]}
    wanted -= _redis8.later_commands(peer)
    assert wanted <= names()
    assert wanted <= known_commands(cluster.nodes[0].resp)


class DrawFor8(Draw):
    def command(self, in_transaction=False):
        while _redis8.differs(words := super().command(in_transaction)):
            pass
        return words


SOAK = pytest.mark.soak("types", shows="10,000,000 random commands get the replies of Redis")
LONG = [pytest.param(seed, 500_000, marks=SOAK) for seed in range(1, 21)]


@pytest.mark.parametrize("seed, count", [(1, 20_000), *LONG])
def test_random_commands_pipelines_and_transactions_have_the_same_replies(
    cluster, peer, seed, count
):
    known = names() & known_commands(cluster.nodes[0].resp)
    if cluster.is_divided:
        known -= {"sort", "sort_ro"}  # their patterns reach only the keys of one partition
        count //= 2
    comparison = Comparison(cluster, peer, (DrawFor8 if _redis8.IS_PEER else Draw)(seed, known))
    while comparison.count < count:
        comparison.season()
    comparison.contents()
    print(f"figure: {comparison.count} commands, {comparison.restarts} restarts after refusals")
    assert comparison.restarts <= 5 + comparison.count // 2000
    if comparison.count >= 20_000:
        assert known <= comparison.succeeded


# A command that blocks, and the commands of another client meanwhile. `q3` is a string.
WAITS = """
    blpop q1 q2 0 | rpush q2 a b
    brpop q1 0 | rpush q1 a b
    blmove q1 q2 left right 0 | rpush q1 a b
    blmove q1 q1 left right 0 | rpush q1 a b
    brpoplpush q1 q2 0 | rpush q1 a b
    blmpop 0 2 q1 q2 right count 2 | rpush q2 a b c
    bzpopmin q1 q2 0 | zadd q2 2 b 1 a
    bzpopmax q1 0 | zadd q1 2 b 1 a
    bzmpop 0 1 q1 max count 2 | zadd q1 2 b 1 a 3 c
    blpop q1 0 | set q1 x | del q1 | rpush q1 a
    blpop q1 0 | multi | rpush q1 a | lpop q1 | exec | rpush q1 b
    blpop q1 0 | rpush q2 a b | rename q2 q1
    bzpopmin q1 0 | sadd q2 a b | zunionstore q1 1 q2
    blmove q1 q3 left left 2 | rpush q1 a b
    blpop q1 q2 2 | set q1 x | rpush q2 a b
    bzpopmin q1 q2 2 | rpush q1 x | zadd q2 1 a
    bzpopmin q1 2 | rpush q1 x | del q1 | zadd q1 1 a
    blmpop 2 2 q1 q2 left | zadd q1 1 x | rpush q2 a b
"""
TIMED = """
    blpop q1 q2 0.02 | brpop q1 0.02 | blmove q1 q2 left left 0.02 | brpoplpush q1 q2 0.02
    blmpop 0.02 1 q1 left | bzpopmin q1 0.02 | bzpopmax q1 q2 0.02 | bzmpop 0.02 1 q1 min
"""
QUEUES = [b"q1", b"q2", b"q3"]


def commands_of(line):
    return [command.split() for command in line.strip().encode().split(b" | ")]


def queues(client):
    """Returns the content of QUEUES, and deletes them."""
    found = []
    for key in QUEUES:
        found += client.exchange([[b"lrange", key, b"0", b"-1"], [b"zrange", key, b"0", b"-1"]])
    client.ask(b"del", *QUEUES)
    return found


def wait_blocked(client, count):
    line = b"\r\nblocked_clients:%d\r\n" % count
    poll(
        lambda: line in client.ask(b"info", b"clients"), SHORT_PATIENCE, f"{count} blocked clients"
    )


# Each story takes a function that connects to a node by its index, and yields what it receives.


def served_at_once(connect):
    for line in WAITS.strip().splitlines():
        waiting, *others = commands_of(line)
        connect(1).exchange([[b"set", b"q3", b"x"], *others])
        yield line, connect(0).ask(*waiting), queues(connect(2))


def served_through_another_node(connect):
    for line in WAITS.strip().splitlines():
        if _redis8.IS_PEER and line.strip() in _redis8.OTHER_WAITS:
            continue
        waiting, *others = commands_of(line)
        waiter, other = connect(0), connect(1)
        other.ask(b"set", b"q3", b"x")
        waiter.post([waiting, [b"echo", b"behind"]])
        wait_blocked(connect(0), 1)
        other.exchange(others)
        yield line, waiter.replies(2), queues(connect(2))


def each_gets_its_own_element(connect):
    waiters = [connect(at) for at in (0, 0, 1, 2)]
    for waiter in waiters:
        waiter.post([[b"blpop", b"q1", b"0"]])
    connect(0).ask(b"rpush", b"q1", b"a", b"b", b"c")
    connect(1).ask(b"rpush", b"q1", b"d", b"e")
    yield sorted(waiter.replies(1)[0][2] for waiter in waiters), len(queues(connect(0))[0])


def timed_out(connect):
    for version in (2, 3):
        client = connect(0, version)
        for line in TIMED.strip().splitlines():
            yield version, line, client.exchange(commands_of(line))
    client.ask(b"rpush", b"q1", b"stays")
    yield queues(client)


def unblocked(connect):
    admin = connect(0)
    for how in ([], [b"timeout"], [b"error"]):
        for waiting in (b"blpop q1 0", b"blmove q1 q2 left left 0", b"bzpopmin q1 0"):
            waiter = connect(0)
            unblock = [b"client", b"unblock", waiter.ask(b"client", b"id")[1:], *how]
            yield admin.ask(*unblock)
            waiter.post([waiting.split()])
            wait_blocked(admin, 1)
            poll(lambda: admin.ask(*unblock) == b":1", SHORT_PATIENCE, "CLIENT UNBLOCK")
            yield how, waiting, waiter.replies(1), waiter.ask(b"rpush", b"q1", b"a"), queues(admin)


def disconnected(connect):
    """An element stays if it arrives after the waiting clients have disconnected."""
    admin = connect(0)
    for waiting, other in ((b"blpop q1 0", b"rpush q1 a"), (b"bzpopmin q2 0", b"zadd q2 1 a")):
        waiters = [connect(0) for _ in range(4)]
        ids = [waiter.ask(b"client", b"id")[1:] for waiter in waiters]
        for waiter in waiters:
            waiter.post([waiting.split()])
        wait_blocked(admin, len(waiters))
        for waiter in waiters:
            waiter.close()
        poll(
            lambda: admin.ask(b"client", b"list", b"id", *ids) == b'"', SHORT_PATIENCE, "their end"
        )
        connect(1).ask(*other.split())
        # Longer than the pause after which a node looks again for a client that waits.
        yield connect(2).ask(b"blpop", b"q3", b"0.3"), queues(admin)


STORIES = [served_at_once, served_through_another_node, each_gets_its_own_element]


@pytest.mark.parametrize("story", [*STORIES, timed_out, unblocked, disconnected])
def test_blocked_clients_receive_the_same_replies(cluster, peer, story):
    ours = story(lambda at, version=2: Client(cluster.nodes[at].resp, version))
    theirs = story(lambda at, version=2: Client(peer, version))
    assert list(ours) == list(theirs)
