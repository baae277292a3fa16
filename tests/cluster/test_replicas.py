"""An operator who changes replicas while nodes die gets warnings, refusals that name the way out,
reports of progress, and exit codes that say whether to try again."""
import json

import pytest
from _cli import CHECK_FAILED, DONE, FAILED, REFUSED, UNREACHABLE, USAGE, await_why
from _cli import Background, assert_contains, assert_ended, asterias, told
from _cluster import run
from _resp import send
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.long, pytest.mark.cluster(nodes=4, keyspaces=["orders"])]


class Operator:
    """Runs `asterias replica` at the node `asked`. One of the four nodes is `spare`: it has no
    replica of `default` at the start."""

    def __init__(self, cluster):
        self.cluster, self.asked = cluster, cluster.nodes[0]
        self.node = {node.status()["node"]: node for node in cluster.nodes}
        self.first_members = self.members()
        (self.spare,) = self.node.keys() - self.first_members

    def words(self, line, keyspace="default"):
        named = ["--keyspace", keyspace] if keyspace else []
        return ["replica", *line.split(), *named, "--node-address", "%s:%d" % self.asked.http]

    def run(self, line, keyspace="default"):
        return run(*self.words(line, keyspace), timeout=PATIENCE)

    def change(self, line, warning=""):
        done = self.run(line)
        assert_ended(done, DONE, warning)
        assert done.stdout == "done\n" and (warning or "left with" not in done.stderr)

    def group(self, keyspace="default"):
        done = self.run("list --json", keyspace)
        assert_ended(done, DONE)
        return json.loads(done.stdout)

    def members(self, keyspace="default"):
        return sorted(member["node"] for member in self.group(keyspace)["members"])

    def kill(self, number):
        """Kills a node, and waits until all others have noticed."""

        def is_connected():
            views = [node.status()["members"] for node in self.cluster.running()]
            return any(one["connected"] for view in views for one in view if one["node"] == number)

        self.node[number].kill()
        self.asked = self.asked if self.asked.alive() else self.cluster.running()[0]
        poll(lambda: not is_connected(), PATIENCE, f"the loss of node {number}")


@pytest.fixture
def me(cluster):
    return Operator(cluster)


def test_replicas_are_listed_added_replaced_and_removed_and_the_lead_is_transferred(me):
    (first, *others), spare = me.first_members, me.spare
    assert set(send(me.asked.resp, [("SET", f"key{i}", i) for i in range(500)])) == {"OK"}
    listed = me.run("list", keyspace=None).stdout
    assert_contains(listed, "system: led by node", "default: led by", "orders: led by", "  voter  ")
    assert_ended(me.run(f"add --node {first}"), REFUSED, f"node {first} is a member already")
    assert_ended(me.run(f"remove --node {spare}"), REFUSED, f"node {spare}")
    assert_ended(me.run("add --node 9"), USAGE, "there is no node 9", "1, 2, 3, 4")
    assert_ended(me.run(f"add --node {spare}", keyspace="none"), USAGE, "no keyspace 'none'")
    me.change(f"replace --from {first} --node {spare}")
    assert me.members() == sorted([spare, *others])
    me.change(f"add --node {first}")
    assert me.members() == [1, 2, 3, 4]
    me.change(f"transfer --node {spare}")
    assert me.group()["leader"] == spare
    me.change("transfer")
    assert me.group()["leader"] != spare
    me.change(f"remove --node {spare}")
    assert me.members() == me.first_members
    assert send(me.node[spare].resp, [("GET", "key499")]) == [b"499"]

    # While one of three replicas is down, only that one may be taken away.
    dead, other, *_ = (number for number in me.first_members if me.node[number] is not me.asked)
    me.node[dead].kill()

    def silent():
        return [member["node"] for member in me.group()["members"] if not member["heard"]]

    poll(lambda: silent() == [dead], PATIENCE, "the leader noticing the loss")
    assert_ended(me.run(f"remove --node {other}"), REFUSED, "2 of 3 replicas", "--force")
    too_few = "of the 2 voters that would remain only 1 were heard lately"
    assert_ended(me.run(f"remove --node {other} --force"), REFUSED, too_few)
    me.change(f"replace --from {dead} --node {spare}")
    assert me.members() == sorted(me.node.keys() - {dead})
    me.cluster.expect_serving()


@pytest.mark.cluster(nodes=4, options=["--log-level", "info"])
def test_fewer_replicas_than_wanted_need_force_and_are_reported(me):
    first, second, third = me.first_members
    advice = "asterias replica add --keyspace default --node "
    two = "2 of 3 replicas: both are needed, so the keyspace stops if one fails"
    one = "1 of 3 replicas: if it is lost, the data is lost"
    await_why(me.asked, DONE)
    assert_ended(me.run(f"remove --node {third}"), REFUSED, two, f"{advice}{me.spare}", "--force")
    assert me.members() == me.first_members
    me.change(f"remove --node {third} --force", warning="is left with 2 of 3 replicas")
    finding = "warning:", "keyspace default: 2 of 3 replicas", f"next: {advice}"
    await_why(me.asked, CHECK_FAILED, *finding)
    assert_ended(me.run(f"remove --node {second}"), REFUSED, one)
    me.change(f"remove --node {second} --force", warning=one)
    await_why(me.asked, CHECK_FAILED, "critical:", f"keyspace default: {one}")

    def severities():
        return [each["severity"] for each in told(me.asked, "why", code=CHECK_FAILED)["findings"]]

    # The removed replica causes a warning of its own until it is deleted.
    poll(lambda: severities() == ["critical"], PATIENCE, "a single finding")
    assert_contains(me.run("list", keyspace=None).stdout, "default: led by node", "1 of 3 replicas")
    status = asterias(me.node[first], "status")
    assert_contains(status, " 1/3", f"{one[7:]}. Next: asterias replica add")

    # Neither an orderly removal nor a first start is logged as an error.
    removed = me.node[third]
    poll(lambda: "its data on this node was deleted" in removed.log(), PATIENCE, "the deletion")
    assert "replica: group 2: deleting the replica: this replica was removed" in removed.log()
    for node in me.cluster.nodes:
        assert " error " not in node.log()

    me.change(f"add --node {me.spare}")
    me.change(f"add --node {third}")
    await_why(me.asked, DONE)
    me.change(f"add --node {second}")
    me.change(f"remove --node {me.spare}")  # three of four remain, so this needs no --force
    me.cluster.expect_serving()


@pytest.mark.cluster(nodes=4)
def test_a_replica_on_a_dead_node_needs_force_and_blocks_other_changes_until_it_is_removed(me):
    dead, leaving = me.spare, me.first_members[-1]
    me.kill(dead)
    for line in (f"add --node {dead}", f"replace --from {leaving} --node {dead}"):
        refusal = f"node {dead} is not connected", "Start the node", "--force"
        assert_ended(me.run(line), REFUSED, *refusal)
        assert me.members() == me.first_members
        begun = me.run(f"{line} --force --no-wait")
        assert (begun.returncode, begun.stdout) == (DONE, "under way\n")
        blocked = f"node {dead} is still catching up: wait for it, or remove it"
        assert_ended(me.run(f"remove --node {leaving} --force"), FAILED, blocked)
        assert_ended(me.run(f"add --node {dead} --force"), FAILED, blocked)
        assert dead in me.members()  # as a learner
        me.change(f"remove --node {dead}")
        assert me.members() == me.first_members
    me.change("transfer")
    me.cluster.expect_serving()


@pytest.mark.cluster(nodes=4)
def test_a_waiting_command_asks_other_nodes_when_its_node_dies(me):
    late, leader = me.spare, me.group()["leader"]
    me.asked = me.node[next(number for number in me.first_members if number != leader)]
    add = me.words(f"add --node {late} --force --timeout 60")
    me.kill(late)
    with Background(*add) as command:
        assert any(f"node {late} catches up" in line for line in command.stderr)
        me.asked.kill()
        assert any("; asking " in line for line in command.stderr)
        me.node[late].start()
        assert (command.communicate(timeout=PATIENCE)[0], command.returncode) == ("done\n", DONE)

    # When all nodes are gone, the command says what is known of the change.
    me.asked.start()
    poll(lambda: me.cluster.answers(me.asked), PATIENCE, f"{me.asked} serving again")
    me.kill(late)
    me.change(f"remove --node {late}")
    with Background(*add, "--json") as command:
        assert any(f"node {late} catches up" in line for line in command.stderr)
        for node in me.cluster.nodes:
            node.kill()
        output, errors = command.communicate(timeout=PATIENCE)
    assert command.returncode == json.loads(output)["exit_code"] == UNREACHABLE
    assert_contains(errors, "no node answers", "The request was accepted", "asterias replica list")
    assert_ended(run(*add), UNREACHABLE)


def test_list_names_the_keyspaces_that_it_cannot_ask_and_ends_with_4(me):
    assert_ended(me.run("list", keyspace=None), DONE)
    # Only one of these two nodes has `default`, which keeps its majority. `system` loses it.
    member = next(number for number in me.members("orders") if number in me.first_members)
    for number in (me.spare, member):
        me.node[number].kill()
    me.asked = me.cluster.running()[0]
    me.cluster.leader()

    def is_partial():
        done = me.run("list", keyspace=None)
        parts = ("default: led by node", "system: could not be asked: no leader of keyspace")
        return done.returncode == CHECK_FAILED and all(part in done.stdout for part in parts)

    poll(is_partial, PATIENCE, "a partial list")
    listed = json.loads(me.run("list --json", keyspace=None).stdout)
    assert "system" in [each["of"] for each in listed["not_asked"]]
    assert "default" in [each["keyspace"] for each in listed["groups"]]
