"""Locks, elections, alarms, users and roles behave as in etcd. Each test runs against both."""
import http.client
import json

import pytest
from _etcd import (
    WITH_PORT,
    Refused,
    Routes,
    Running,
    Stream,
    b64,
    etcdctl,
    etcdctl_command,
    plain,
    prefix,
    real_etcd,
    serving,
)
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.together, pytest.mark.cluster(nodes=1, **WITH_PORT)]


@pytest.fixture(scope="module", params=["asterias", "etcd"])
def address(request):
    if request.param == "asterias":
        yield serving(request.getfixturevalue("shared_cluster").nodes[0].etcd).address
    else:
        with real_etcd() as peer:
            yield peer


def refusal(routes, route, request=None):
    with pytest.raises(Refused) as raised:
        routes.ask(route, request)
    return raised.value.code, raised.value.message.removeprefix("etcdserver: ")


def begin(address, route, request):
    link = http.client.HTTPConnection(*address, timeout=PATIENCE)
    link.request("POST", f"/v3/{route}", json.dumps(request))
    return link


def lease(routes, number):
    return routes.ask("lease/grant", {"ID": number, "TTL": 600})["ID"]


def expect_keys(routes, name, count):
    poll(lambda: len(routes.keys(**prefix(name + "/"))) == count, PATIENCE, f"{count} candidates")


def test_a_lock_passes_in_order_between_the_service_and_the_recipe_of_clients(address):
    routes = Routes(address)

    def wanted(number):
        return {"name": b64("job"), "lease": lease(routes, number)}

    first = wanted(0x1A)
    held = routes.ask("lock/lock", first)["key"]
    assert plain(held) == "job/1a" and routes.ask("lock/lock", first)["key"] == held
    missing = first | {"lease": 999}
    assert refusal(routes, "lock/lock", missing) == (2, "requested lease not found")
    cancelled = begin(address, "lock/lock", wanted(0x1B))
    expect_keys(routes, "job", 2)
    with Running(etcdctl_command([address], "lock", "job", "--ttl=600")) as recipe:
        expect_keys(routes, "job", 3)
        last = begin(address, "lock/lock", wanted(-0x1C))
        expect_keys(routes, "job", 4)
        cancelled.close()
        expect_keys(routes, "job", 3)
        assert recipe.lines.empty()
        routes.ask("lock/unlock", {"key": held})
        (key,) = recipe.read()
        ended = routes.ask("lease/revoke", {"ID": int(key.removeprefix("job/"), 16)})
    won = json.load(last.getresponse())
    assert plain(won["key"]) == "job/-1c"
    assert int(won["header"]["revision"]) == int(ended["header"]["revision"])
    routes.ask("lock/unlock", {"key": won["key"]})
    own = plain(routes.ask("lock/lock", {"name": b64("job")})["key"]).removeprefix("job/")
    assert routes.ask("lease/timetolive", {"ID": int(own, 16)})["grantedTTL"] == "60"


def test_an_observer_sees_each_leader_and_each_value(address):
    routes, name = Routes(address), {"name": b64("vote")}

    def candidate(number, value):
        return name | {"lease": lease(routes, number), "value": b64(value)}

    assert refusal(routes, "election/leader", name) == (2, "election: no leader")
    first = routes.ask("election/campaign", candidate(0x2A, "a"))["leader"]
    assert (plain(first["key"]), first["lease"]) == ("vote/2a", "42")
    observer = Stream(begin(address, "election/observe", name))
    assert observer.next()["kv"]["create_revision"] == first["rev"]
    second = begin(address, "election/campaign", candidate(0x2B, "next"))
    expect_keys(routes, "vote", 2)
    for value in "bcd":
        routes.ask("election/proclaim", {"leader": first, "value": b64(value)})
    assert plain(routes.ask("election/leader", name)["kv"]["value"]) == "d"
    routes.ask("election/resign", {"leader": first})
    assert plain(json.load(second.getresponse())["leader"]["key"]) == "vote/2b"
    assert [plain(observer.next()["kv"]["value"]) for _ in range(4)] == [*"bcd", "next"]
    assert refusal(routes, "election/proclaim", {"leader": first}) == (2, "election: not leader")
    assert refusal(routes, "election/resign") == (2, '"leader" field must be provided')
    observer.link.close()


def test_an_alarm_stops_puts_until_it_is_disarmed(address):
    routes, alarm = Routes(address), {"memberID": "7", "alarm": "NOSPACE"}
    routes.put("old")
    assert routes.ask("maintenance/alarm", alarm | {"action": "ACTIVATE"})["alarms"] == [alarm]
    assert etcdctl([address], "alarm", "list").split() == ["memberID:7", "alarm:NOSPACE"]
    assert "NOSPACE" in routes.ask("maintenance/status")["errors"][0]
    for route, request in ("kv/put", {"key": b64("k")}), ("lease/grant", {"TTL": 9}):
        assert refusal(routes, route, request) == (8, "mvcc: database space exceeded")
    assert routes.ask("kv/deleterange", {"key": b64("old")})["deleted"] == "1"
    routes.link.request("GET", "/health")
    assert json.load(routes.link.getresponse())["health"] == "false"
    assert "NOSPACE" in etcdctl([address], "alarm", "disarm")
    assert "alarms" not in routes.ask("maintenance/alarm")
    routes.put("k")
    assert "Finished defragmenting" in etcdctl([address], "defrag")


def test_the_hash_of_a_revision_stays(address):
    routes = Routes(address)
    revision = routes.put("hashed", "1")

    def hashed(*words):
        (one,) = json.loads(etcdctl([address], "endpoint", "hashkv", "-w", "json", *words))
        return one["HashKV"]

    before = hashed()
    assert before["compact_revision"] == -1
    routes.put("hashed", "2")
    assert hashed()["hash"] != before["hash"] == hashed(f"--rev={revision}")["hash"]
    assert "future revision" in etcdctl([address], "endpoint", "hashkv", f"--rev={revision + 9}")
    assert routes.ask("maintenance/hash").keys() == {"header", "hash"}
    assert routes.ask("maintenance/hash")["hash"] > 0


def test_roles_give_their_ranges_while_authentication_is_enabled(address):
    guest = Routes(address)
    assert refusal(guest, "auth/enable") == (9, "root user does not exist")
    for name in "root", "app":
        guest.ask("auth/user/add", {"name": name, "password": "secret"})
    guest.ask("auth/role/add", {"name": "reader"})
    ranges = [
        {"permType": "READWRITE", "key": b64("b"), "range_end": b64("d")},
        {"key": b64("d"), "range_end": b64(b"f ,\xff")},
        {"permType": "WRITE", "key": b64("x")},
    ]
    for one in reversed(ranges):
        guest.ask("auth/role/grant", {"name": "reader", "perm": one})
    guest.ask("auth/user/grant", {"user": "app", "role": "reader"})
    assert guest.ask("auth/role/get", {"role": "reader"})["perm"] == ranges
    for route, request, text in [
        ("user/add", {"name": "app", "password": "x"}, "user name already exists"),
        ("user/delete", {"name": "default"}, "user name not found"),
        ("user/grant", {"user": "app", "role": "admin"}, "role name not found"),
        ("user/revoke", {"name": "root", "role": "reader"}, "role is not granted to the user"),
        ("role/add", {"name": "reader"}, "role name already exists"),
        ("role/revoke", {"role": "reader", "key": "eQ=="}, "permission is not granted to the role"),
        ("enable", {}, "root user does not have root role"),
    ]:
        assert refusal(guest, f"auth/{route}", request) == (9, text)
    assert etcdctl([address], "auth", "enable").startswith("Authentication Enabled\n")

    assert refusal(guest, "kv/range", {"key": b64("b")}) == (3, "user name is empty")
    root, app = (Routes(address, guest.login(name, "secret")) for name in ("root", "app"))
    assert root.ask("auth/user/list")["users"] == ["app", "root"]
    assert root.ask("auth/role/list")["roles"] == ["reader", "root"]
    assert app.ask("auth/user/get", {"name": "app"})["roles"] == ["reader"]
    app.put("c", lease=lease(app, 0x3A)), app.put("x")
    assert app.keys(key=b64("b"), range_end=b64("f")) == {"c": ""}
    for route, request in [
        ("kv/put", {"key": b64("d")}),
        ("kv/put", {"key": b64("x1")}),
        ("kv/range", {"key": b64("x")}),
        ("kv/range", {"key": b64("b"), "range_end": b64("g")}),
        ("lock/lock", {"name": b64("d"), "lease": 0x3A}),
        ("election/leader", {"name": b64("vote")}),
        ("auth/user/list", {}),
        ("auth/user/get", {"name": "root"}),
        ("auth/user/changepw", {"name": "root", "password": "mine"}),
        ("auth/user/grant", {"user": "app", "role": "root"}),
        ("auth/role/grant", {"name": "reader", "perm": {"key": b64("z")}}),
        ("auth/disable", {}),
    ]:
        assert refusal(app, route, request)[1] == "permission denied", route
    assert refusal(root, "auth/user/delete", {"name": "root"}) == (3, "invalid auth management")
    root.ask("auth/role/revoke", {"role": "reader", "key": b64("b"), "range_end": b64("d")})
    app = Routes(address, guest.login("app", "secret"))
    assert refusal(app, "lease/revoke", {"ID": 0x3A})[1] == "permission denied"
    assert root.keys(key=b64("c"), range_end="") == {"c": ""}
    root.ask("auth/role/delete", {"role": "reader"})
    root.ask("auth/user/changepw", {"name": "app", "password": "new"})
    assert "roles" not in root.ask("auth/user/get", {"name": "app"})
    assert refusal(Routes(address, guest.login("app", "new")), "kv/put", {"key": b64("c")})[0] == 7
    root.ask("auth/disable")
    for name in "root", "app":
        guest.ask("auth/user/delete", {"name": name})
    assert "users" not in guest.ask("auth/user/list")
