"""Keeps clients from confirming commits. PostgreSQL knows a standby only by its application_name,
which every consumer of a logical slot may choose."""
import time

from .home import say
from .postgres import Postgres
from .state import State

# Stands for Patroni's star, which matches every consumer. No application_name is this long.
NO_STANDBY = "no_standby_is_left_so_commits_wait_until_a_replica_of_this_server_follows_again"
LOOK_SECONDS = 0.1
REPORTED_SECONDS = 600
END_IMPOSTORS = """
    select usename, pg_terminate_backend(pid) from pg_stat_replication
    where usename <> 'asterias_replication' and application_name ~* '^node[0-9]+_[0-9a-f]{8}$'"""


class Impostors:
    def __init__(self, state: State) -> None:
        self.state, self.seen_at = state, 0.0

    def run(self) -> None:
        """Runs while this replica is the primary. Only the wal_level logical has consumers."""
        state = self.state
        if state.role != "primary":
            return state.note(impostor="")
        with Postgres(state.home) as postgres:
            is_open = postgres.value("show wal_level") == "logical"
            state.troubles.pop("impostors", None)
            while state.role == "primary":
                for role, _ in postgres.run_plain(END_IMPOSTORS):
                    say(f"ending a connection of {role}, which has the name of a standby")
                    state.note(impostor=role)
                    self.seen_at = time.monotonic()
                if time.monotonic() - self.seen_at > REPORTED_SECONDS:
                    state.note(impostor="")
                time.sleep(LOOK_SECONDS if is_open else 10 * LOOK_SECONDS)
