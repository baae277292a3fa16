"""Keys, in a keyspace with consensus and in one of the mode `ap`."""
from _cli import asterias

from samples.sample import RedisSample


class Keys(RedisSample):
    key = "items"

    def write(self, item: str) -> None:
        self.call("SADD", self.key, item)

    def read(self) -> set[str]:
        return set(self.call("SMEMBERS", self.key))


class MergedKeys(Keys):
    key = "merged:items"

    def prepare(self) -> None:
        asterias(self.node, "keyspace", "create", "merged", "--mode", "ap")

    # Without `strict`, one copy may take a write alone, and a read may then miss it.
    def write(self, item: str) -> None:
        self.call("ASTERIAS.WITH", "strict", "SADD", self.key, item)
