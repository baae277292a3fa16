"""The content of the backups in tests/released. As a program, it writes them to FILE.tar."""
import os
import sys
import tarfile

from _backup import content_of, done, resp, write
from _cluster import Cluster
from _released_keys import REQUEST, collections

SECRET = dict(os.environ, ASTERIAS_BACKUP_PASSPHRASE="open sesame")


def fill(cluster):
    """Every type, small and large. Released backups hold this, so it must not change."""
    write(cluster, REQUEST, ("SET", "", ""), ("SET", b"\xff\0\r\n", b"\0"))
    write(cluster, ("SELECT", 15), *collections(0)[0])
    write(cluster, ("RPUSH", "cart:long", "", "x" * 300_000), ("SETRANGE", "holes", 900_000, "x"))


def restored(*words, **keywords):
    """The content of a new node after this restore."""
    with Cluster(nodes=1, keyspaces=["cart"]) as new:
        done("restore", *words, *resp(new), **keywords)
        return content_of(new)


if __name__ == "__main__":
    with Cluster(nodes=1, keyspaces=["cart"]) as cluster, tarfile.open(sys.argv[1], "w") as tar:
        fill(cluster)
        for name, env in (("plain", None), ("encrypted", SECRET)):
            done("backup", f"{cluster.directory}/{name}", *resp(cluster), env=env)
            tar.add(f"{cluster.directory}/{name}", name)
