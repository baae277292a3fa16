"""Keeps a file with the SCRAM verifier of each role. The SQL port ends a client's TLS, and needs
the verifier to pass on a login with channel binding (src/proto/postgres/login.h). Whoever may read
these files can read the same verifiers in the base backup.

A node replaces a keeper that lacks this module (src/tool/sql/program.h)."""
from . import archive
from .home import Home
from .postgres import Postgres
from .state import State

VERIFIERS = """
    select encode(convert_to(rolname, 'UTF8'), 'hex'), rolpassword from pg_authid
    where starts_with(rolpassword, 'SCRAM-SHA-256$')
        and (rolname not in ('postgres', 'asterias_replication') or rolname = %s)"""


def take_latest(home: Home, postgres: Postgres) -> None:
    """Gives the roles of a restored directory the passwords that the server has had last."""
    with home.connect(120) as link:
        for generation in archive.generations(link, home.all_files):
            folder = f"{generation}verifiers/"
            names = list(archive.listing(link, folder))
            for name in names:
                role, verifier = bytes.fromhex(name).decode(), link.call("FILE.GET", folder + name)
                if postgres.has_role(role):
                    postgres.run("alter role {r} password %s", verifier.decode(), r=role)
            if names:
                return


class Verifiers:
    def __init__(self, state: State) -> None:
        self.state, self.folder = state, f"{state.home.files}verifiers/"
        self.stored: dict[str, str] | None = None  # None if the files may differ from it

    def run(self) -> None:
        stored, self.stored, postgres = self.stored, None, self.state.postgres
        if not postgres or not self.state.leads():
            return
        wanted = dict(postgres.run(VERIFIERS, self.state.home.second_login))
        if wanted != stored:
            self._store(wanted, stored)
        self.stored = wanted

    def _store(self, wanted: dict[str, str], stored: dict[str, str] | None) -> None:
        with self.state.home.connect() as link:
            if stored is None:
                names = archive.listing(link, self.folder)
                stored = {one: link.call("FILE.GET", self.folder + one).decode() for one in names}
            for name in stored.keys() - wanted.keys():
                link.call("FILE.DELETE", self.folder + name)
            for name, verifier in wanted.items() - stored.items():
                link.call("FILE.PUT", self.folder + name, verifier)
