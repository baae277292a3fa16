"""Commands read passwords, keys, users and settings in the forms in which people save them, and
empty settings remove no user."""
import hashlib
import signal
from pathlib import Path

import pytest
from _cli import USAGE, asterias, told
from _cluster import run
from _tap import PATIENCE, poll
from _users import hashed
from kafka.record.util import calc_crc32c
from samples.secured import Secured

pytestmark = pytest.mark.together

SECRET = "grün 上 blau "  # in UTF-16, one byte of 上 is that of a newline
FORMS = {
    "windows": lambda text: text.replace("\n", "\r\n").encode(),
    "notepad": lambda text: text.rstrip("\n").encode("utf-8-sig"),
    "powershell": lambda text: ("\ufeff" + text.replace("\n", "\r\n")).encode("utf-16le"),
    "big-endian": lambda text: ("\ufeff" + text).encode("utf-16be"),
}


def saved(name, content):
    Path(name).touch(0o600)
    Path(name).write_bytes(content)
    return name


@pytest.fixture(scope="module")
def node(start_shared, scratch_directory):
    settings = saved("node.toml", f"[users]\n{hashed('configured', 'secret')}".encode())
    options = ["--config", settings, "--aclfile", "users.acl"]
    return start_shared(Secured(nodes=1, options=options)).nodes[0]


@pytest.mark.parametrize("form", FORMS)
def test_a_password_is_what_its_owner_would_type(node, form):
    line = FORMS[form](SECRET + "\n")
    asterias(node, "user", "add", form, "--role", "reader", stdin=line)
    assert node.call("AUTH", form, SECRET) == "OK"
    asterias(node, "status", "--user", form, "--password-file", saved("password", line))


@pytest.mark.parametrize("form", FORMS)
def test_users_settings_keys_and_profiles_are_read(node, form):
    save = FORMS[form]
    users = saved("import.acl", save(f"user a-{form} on ~a\nuser b-{form} on ~b\n"))
    assert told(node, "user", "import", users)["edits"] == 2
    saved("master.keys", save(f"{'ab' * 32}\n{'cd' * 32}\n"))
    settings = saved("checked.toml", save('master-key-file = "master.keys"\nshards = 3\n'))
    run("check-config", settings, code=0)
    profile = saved("profile", save("node = 127.0.0.1:1\npassword = secret\nuser = ann\n"))
    shown = run("profile", "show", "--json", "--profile", profile, code=0).stdout
    assert '"ann"' in shown and '"127.0.0.1:1"' in shown


def test_files_that_were_joined_are_read_and_a_doubtful_encoding_is_named(node):
    joined = b"".join(f"user {name} on\r\n".encode("utf-8-sig") for name in ("one", "two"))
    assert told(node, "user", "import", saved("import.acl", joined))["edits"] == 2
    for content in "user a on".encode("utf-16le"), "user a on".encode("utf-16")[:-1]:
        error = asterias(node, "user", "import", saved("import.acl", content), code=USAGE)
        assert "import.acl" in error and "UTF-16" in error


def header_of_store(passphrase, salt=b"s" * 16):
    keys = hashlib.scrypt(passphrase, salt=salt, n=1 << 17, r=8, p=1, maxmem=1 << 28, dklen=96)
    header = b"asterias backups\n\x01\x10" + salt + b"\x20" + keys[64:]
    return header + calc_crc32c(header).to_bytes(4, "little")


@pytest.mark.parametrize("then, now", [("notepad", "windows"), ("powershell", "powershell")])
def test_a_store_opens_whose_passphrase_was_read_with_its_mark(then, now, tmp_path):
    """Version 0.3.0 took the bytes of the file up to the first newline."""
    (store := tmp_path / "store").mkdir()
    line = FORMS[then](SECRET + "\n").split(b"\n")[0]
    (store / "asterias-backups").write_bytes(header_of_store(line))
    passphrase = saved(tmp_path / "passphrase", FORMS[now](SECRET + "\n"))
    run("backup", "list", store, "--passphrase-file", passphrase, code=0)


def test_a_new_store_has_the_passphrase_that_its_owner_would_type(node):
    passphrase = saved("passphrase", FORMS["powershell"](SECRET + "\n"))
    asterias(node, "backup", "store", "--passphrase-file", passphrase)
    run("backup", "list", "store", "--passphrase-file", saved("typed", SECRET.encode()), code=0)
    empty = saved("empty", FORMS["notepad"](""))
    assert "empty" in asterias(node, "backup", "other", "--passphrase-file", empty, code=USAGE)


def test_no_user_is_lost_to_a_converted_acl_file_or_to_empty_settings(node):
    users = node.call("ACL", "USERS")
    node.call("ACL", "SAVE")
    text = Path("users.acl").read_text()
    saved("users.acl", FORMS["powershell"](text))
    node.call("ACL", "LOAD")
    saved("node.toml", b"")
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: "SIGHUP" in node.log(), PATIENCE, "the reload")
    assert node.call("ACL", "USERS") == users and "node.toml is empty" in node.log()
