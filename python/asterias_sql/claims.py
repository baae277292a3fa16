"""What the connections of readers may still do, which PostgreSQL does not show yet.

A command is judged when it arrives, but may run much later, behind others of its connection. So the
name of its slot stays with its database until PostgreSQL has closed that connection. Likewise, a
connection counts as a sender before it is open, and a slot counts from its command to the answer.
Threading: the caller holds Keeping.lock."""
import dataclasses

READY_FOR_QUERY = ord("Z")


@dataclasses.dataclass(eq=False)
class Claim:
    database: str
    names: set[str] = dataclasses.field(default_factory=set)


class Turns:
    """Counts the requests of one connection and their answers, beginning with the login. An error
    of an idle connection looks like an answer, so no right may depend on this count."""

    def __init__(self) -> None:
        self.asked, self.answered = 1, 0
        self.header, self.skipped = b"", 0  # the start and the rest of a message that was cut

    def note_request(self, kind: bytes) -> None:
        self.asked += kind not in b"dcf"  # these three belong to a COPY

    def note_answers(self, batch: bytes) -> None:
        batch, at = self.header + batch, self.skipped
        while at + 5 <= len(batch):
            self.answered += batch[at] == READY_FOR_QUERY
            at += 1 + int.from_bytes(batch[at + 1 : at + 5], "big")
        self.header, self.skipped = batch[at:], max(0, at - len(batch))


class Claims:
    def __init__(self) -> None:
        self.open: list[Claim] = []
        self.created: dict[str, Claim] = {}

    def add(self, database: str) -> Claim:
        self.open.append(claim := Claim(database))
        return claim

    def release(self, claim: Claim) -> None:
        self.open.remove(claim)
        self.settle(claim)

    def settle(self, claim: Claim) -> None:
        """Each slot that the connection has asked for now exists, or has failed."""
        self.created = {name: one for name, one in self.created.items() if one is not claim}

    def note(self, claim: Claim, verb: str, slot: str) -> None:
        """The command is on its way to PostgreSQL."""
        claim.names.add(slot)
        if verb.startswith("CREATE"):
            self.created[slot] = claim
        elif verb.startswith("DROP"):
            self.created.pop(slot, None)

    def other_owner(self, claim: Claim, slot: str) -> str | None:
        others = (one for one in self.open if one.database != claim.database)
        return next((one.database for one in others if slot in one.names), None)
