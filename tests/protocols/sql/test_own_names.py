"""A server takes no user, job, queue or file that people have named."""
import pytest
from _cli import REFUSED
from _programs import needs_sandbox
from _secure import SecureCluster
from _sql import Site, ask

pytestmark = needs_sandbox


@pytest.fixture
def site():
    with Site(SecureCluster(nodes=1)) as made:
        yield made


@pytest.fixture
def root(site):
    with site.cluster.login.connect(site.nodes[0]) as client:
        yield client


def test_a_server_is_not_created_over_chosen_names(site, root):
    root.call("QUEUE.PUT", "sql/shop/outbox/mail", "m")
    root.call("FILE.CREATE", "sql")
    root.call("FILE.PUT", "sql/shop/schema", "s")
    site.run("run", "--name", "sql/shop/nightly", "--detach", "--", "sleep", "600")
    said = site.run("sql", "create", "shop", code=REFUSED).stderr
    assert all(f"sql/shop/{name}" in said for name in ("outbox/mail", "schema", "nightly"))
    entry = "sql/blog/databases", "sql-db-blog", "127.0.0.1", 0, "ATTRIBUTE", "generation", 1
    root.call("SERVICE.REGISTER", *entry)
    late = site.run("run", "--name", "sql/blog/nightly", "--", "true", code=REFUSED)
    assert "belong to a PostgreSQL server" in late.stderr


@pytest.mark.soak("sql_user")
def test_a_server_leaves_the_user_of_its_former_name_alone(site, root):
    """A PostgreSQL server gives up the user that it had in 0.3.0, and takes no other."""
    root.call("ACL", "SETUSER", "sql-shop", "on", ">own", "+hget", "~own:*", "role=reader~b:*")
    before = root.call("ACL", "GETUSER", "sql-shop")
    url = site.json("app", "create", "shop", "--sql")["variables"]["DATABASE_URL"]
    assert root.call("ACL", "GETUSER", "sql-shop") == before

    former = "~sql/shop/*", "~asterias-sql/shop/*", "&sql/shop/*", "%W~paid", "+@file", "+set"
    root.call("ACL", "SETUSER", "sql-shop", *former)
    assert "shared the user sql-shop" in site.run("sql", "restart", "shop").stderr
    assert root.call("ACL", "GETUSER", "sql-shop") == before
    assert "%W~paid" in str(root.call("ACL", "GETUSER", "@sql/shop"))

    site.create("blog", "--in", "shop")
    assert "other databases" in site.run("app", "delete", "shop", "--dry-run", code=REFUSED).stderr
    site.run("sql", "drop", "blog", "--yes")
    site.run("app", "delete", "shop", "--dry-run")
    assert ask(url, "select 1") == [1]
    root.call("ACL", "SETUSER", "sql-shop", "reset", *former)
    site.run("app", "delete", "shop", "--yes")
    assert "shop" not in str(root.call("ACL", "USERS"))
