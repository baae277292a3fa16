"""List appends and bank transfers over 16 partitions, while those are split and merged, a node
joins, and nodes are killed or stopped. check-history judges what the clients saw, and a backup."""
import collections
import contextlib
import functools
import itertools
import json
import random
import time

from _background import beside
from _backup import ask, done, resp, write
from _cluster import PATIENT, Cluster, run
from _load import NEVER_HAPPENED, History, check_history, judge
from _moves import has_partitions, order_and_kill
from _resp import Error, Resp, pipeline
from _tap import PATIENCE, Failure, poll

OPTIONS = ["--balance-after", "1s"]
PARTITIONS = 16
ACCOUNTS = [f"account{i}" for i in range(9)] + [f"bank:account{i}" for i in range(3)]
LISTS = 20
OPERATIONS_OF_LISTS = 600  # then the clients go on with new lists, so that reads stay short
BALLAST = {f"ballast{i}": f"{i:04}".encode() * 500 for i in range(1000)}  # a copy takes time
CLIENTS = 6
PACE = 0.02  # seconds between two operations of a client


class NotDone(Exception):
    """The operation certainly had no effect."""


def transact(link, *commands):
    """The reply of EXEC; an error is raised."""
    reply = pipeline(link, ["MULTI"], *commands, ["EXEC"])[-1]
    if isinstance(reply, Error):
        raise reply
    return reply


def shown(replies):
    """As sim/check/history.h writes results."""

    def one(reply):
        if isinstance(reply, Error):
            raise Failure(f"an error inside a reply: {reply}")
        if isinstance(reply, list):
            return f'"{b" ".join(reply).decode()}"' if reply else "nil"
        return "nil" if reply is None else str(int(reply))

    return " ".join(map(one, replies))


def on_lists(steps):
    """An operation is its text in the history, and a function that does it over a connection.

    A step is a list and the value to append to it, or None to read it.
    """
    commands = [("RPUSH", key, value) if value else ("LRANGE", key, 0, -1) for key, value in steps]

    def do(link):
        return shown([link.call(*commands[0])] if len(steps) == 1 else transact(link, *commands))

    return "txn " + " ".join(f"{key}={value}" if value else key for key, value in steps), do


def audit():
    return "mget " + " ".join(ACCOUNTS), lambda link: shown(link.call("MGET", *ACCOUNTS))


def transfer(payer, payee, amount, watches):
    def by_increments(link):
        shown(transact(link, ("DECRBY", payer, amount), ("INCRBY", payee, amount)))
        return "1"

    def by_watch(link):
        try:
            link.call("WATCH", payer, payee)
            has, gets = (int(balance or 0) for balance in link.call("MGET", payer, payee))
        except (OSError, Error) as error:
            raise NotDone from error
        return "1" if transact(link, ("MSET", payer, has - amount, payee, gets + amount)) else "0"

    return f"transfer {payer}={-amount} {payee}={amount}", by_watch if watches else by_increments


class Clients:
    """Threads that record their operations, and go to another node after any trouble."""

    def __init__(self, cluster, seed):
        self.cluster, self.seed = cluster, seed
        self.history = History()
        self.values = itertools.count(1)
        self.answered = [0] * CLIENTS
        self.lists = set()
        self.surprises = []

    @contextlib.contextmanager
    def running(self):
        with beside(*(functools.partial(self.work, number) for number in range(CLIENTS))):
            yield
        assert self.surprises[:3] == [], "errors that say nothing of the fate"

    def draw(self, number, prng):
        if number % 3 == 0 and prng.random() < 0.3:
            return audit()
        if number % 3 == 0:
            return transfer(*prng.sample(ACCOUNTS, 2), prng.randint(1, 1000), prng.random() < 0.5)
        epoch = sum(self.answered) // OPERATIONS_OF_LISTS
        keys = [f"list{epoch}.{prng.randrange(LISTS)}" for _ in range(prng.randint(1, 4))]
        self.lists.update(keys)
        return on_lists([(key, prng.choice([None, f"v{next(self.values)}"])) for key in keys])

    def perform(self, number, link, operation):
        """Returns whether it was answered."""
        text, do = operation
        begun = time.monotonic_ns()
        try:
            outcome = do(link)
        except NotDone:
            outcome = "failed"
        except OSError:
            outcome = "unknown"
        except (Error, Failure) as error:
            code = str(error).partition(" ")[0]
            outcome = "failed" if code in (*NEVER_HAPPENED, "EXECABORT") else "unknown"
            if outcome == "unknown" and code != "UNKNOWN":
                self.surprises.append(f"{text}: {error}")
        self.history.add(number, "0.0", begun, time.monotonic_ns(), text, outcome)
        return outcome not in ("failed", "unknown")

    def work(self, number, halt):
        prng = random.Random(f"{self.seed}/{number}")
        while not halt.wait(PACE):
            node = prng.choice(self.cluster.nodes)
            with contextlib.suppress(OSError), Resp(node.resp, 3) as link:
                while not halt.wait(PACE) and prng.random() > 0.02:
                    if not self.perform(number, link, self.draw(number, prng)):
                        break
                    self.answered[number] += 1

    def go_on(self, more=5):
        """Waits until each client has so many more answers."""
        wanted = [count + more for count in self.answered]
        poll(lambda: all(map(int.__ge__, self.answered, wanted)), PATIENCE, "clients go on")

    def reads_of_all(self):
        return [audit(), on_lists([(key, None) for key in sorted(self.lists)])]


class Trial:
    """`cluster` has OPTIONS and the keyspace `bank`. The faults need running clients."""

    def __init__(self, cluster, seed):
        self.cluster, self.seed = cluster, seed
        self.prng = random.Random(seed)
        self.clients = Clients(cluster, seed)
        self.counts = collections.Counter()
        self.backups = []  # each id, and the moments between which it was made
        self.directory = f"{cluster.directory}/backups"
        self.partitions = PARTITIONS
        writes = [("SET", *pair) for pair in BALLAST.items()]
        poll(lambda: set(ask(cluster, *writes)) == {"OK"}, PATIENCE, "the ballast is written")
        cluster.divide(PARTITIONS)

    def next_partitions(self):
        others = [8, 12, 20, 24] if self.partitions == PARTITIONS else [PARTITIONS]
        self.partitions = self.prng.choice(others)
        self.counts["divisions"] += 1
        return self.partitions

    def order_division(self):
        self.cluster.keyspace("set", "default", "--partitions", self.next_partitions(), "--no-wait")

    def await_division(self):
        node = self.cluster.running()[0]
        poll(lambda: has_partitions(node, self.partitions), PATIENCE, "the moves end")

    def await_copies(self):
        """A partition that is made while a node is away has two copies, and cannot spare one."""

        def can_spare_a_node():
            nodes = self.cluster.nodes
            groups = [group for node in nodes for group in node.status(PATIENCE)["groups"]]
            sides = [side for group in groups for side in group["membership"].split(", ")]
            majorities = [side for side in sides if side.startswith(("voters", "outgoing"))]
            return all(side.count("@") >= 3 for side in majorities)

        poll(can_spare_a_node, PATIENCE, "three copies of each group")

    def revive(self, node):
        node.start()
        poll(lambda: self.cluster.answers(node), PATIENCE, f"{node} serves again")

    def kill_the_mover(self, phase):
        """The others finish the moves without it."""
        self.await_copies()
        mover = self.cluster.leader("system", PATIENCE)
        seen = order_and_kill(mover, self.next_partitions(), phase)
        self.counts[f"kills when {seen}"] += 1
        self.await_division()
        self.clients.go_on()
        self.revive(mover)

    def kill_a_node(self):
        self.await_copies()
        victim = self.prng.choice(self.cluster.nodes)
        victim.kill()
        self.counts["other kills"] += 1
        self.clients.go_on()
        self.revive(victim)

    def stop_a_node(self):
        """Until another node leads `system`, and the transactions of this one are taken over."""
        self.await_copies()
        victim = self.cluster.leader("system", PATIENCE)
        self.order_division()
        victim.stop()
        self.counts["stops"] += 1
        self.cluster.leader("system", PATIENCE)
        self.clients.go_on()
        victim.carry_on()
        self.await_division()

    def add_a_node(self):
        self.order_division()
        node = self.cluster.add_node(*OPTIONS)
        self.counts["joins"] += 1
        poll(lambda: len(node.status()["groups"]) > 2, PATIENCE, f"{node} gets copies")
        self.await_division()

    def back_up(self):
        """While partitions move. A backup may fail when a leader changes, and is then repeated."""
        self.order_division()

        def made():
            begun = time.monotonic_ns()
            ended = run("backup", self.directory, *resp(self.cluster), "--json", timeout=PATIENCE)
            self.counts["backups" if ended.returncode == 0 else "backups that failed"] += 1
            if ended.returncode != 0:
                return None
            return json.loads(ended.stdout)["id"], begun, time.monotonic_ns()

        self.clients.go_on()
        self.backups.append(poll(made, PATIENCE, "a backup"))
        self.await_division()

    def read_backups(self):
        """The content of a backup goes into the history as what was read while it was made."""
        with Cluster(nodes=1, options=PATIENT) as new:
            for name, begun, ended in self.backups:
                words = ("restore", self.directory, "--id", name, "--timeout", PATIENCE)
                done(*words, *resp(new), timeout=PATIENCE)
                with new.nodes[0].resp_client(PATIENCE) as link:
                    assert link.call("MGET", *BALLAST) == [*BALLAST.values()], "restored ballast"
                    for text, do in self.clients.reads_of_all():
                        self.clients.history.add(CLIENTS, "0.0", begun, ended, text, do(link))
                write(new, ("FLUSHALL",))

    def judge(self):
        """After the clients have ended."""
        clients, history = self.clients, self.clients.history
        self.cluster.expect_alive()
        with self.cluster.nodes[-1].resp_client(PATIENCE) as link:
            for read in clients.reads_of_all():
                poll(lambda: clients.perform(CLIENTS, link, read), PATIENCE, "a final read")
            ballast = [*BALLAST.values()]
            poll(lambda: pipeline(link, ("MGET", *BALLAST)) == [ballast], PATIENCE, "the ballast")
        self.read_backups()
        path = f"{self.cluster.directory}/history.txt"
        judge(history, path, self.seed)
        now = time.monotonic_ns()
        emptied = [f"txn {' '.join(clients.lists)}", " ".join(len(clients.lists) * ["nil"])]
        history.add(CLIENTS, "0.0", now, now + 1, *emptied)
        assert check_history(history, path).returncode == 1, "the exit code for lists that are lost"
