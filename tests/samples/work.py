"""Flows and programs."""
import json
from typing import Any

from _flows import Service, definition
from _tap import PATIENCE, poll

from samples.sample import ITEMS, RedisSample, patiently


class Flows(RedisSample):
    keyspaces = ("@flows",)
    refusals = 0

    def run(self, name: str, run: str) -> Any:
        """The run, when it has ended."""

        def ended() -> Any:
            found = self.call("FLOW.WAIT", name, run, 1000)
            if not found and "is full" in self.call("FLOW.SHOW", name, run):
                self.refusals += 1
            return found

        return json.loads(poll(ended, PATIENCE, name))

    def silent_refusals(self) -> int:
        """A run that has begun just before the disk was full repeats its step."""
        return self.refusals

    def write(self, item: str) -> None:
        step = {"transaction": [["SET", "of-flow", "${run.id}"]]}
        self.call("FLOW.START", "items", definition(step), "ID", item)
        run = self.run("items", item)
        assert run["state"] == "completed", run

    def read(self) -> set[str]:
        return {run["id"] for run in json.loads(self.call("FLOW.LIST", "NAME", "items"))["runs"]}

    def hold(self, seconds: int) -> None:
        self.service = self.closing.enter_context(Service())
        self.service.held.add("/")
        self.service.register(self.node, "slow")
        steps = definition({"call": "slow", "timeout": "10min"})
        patiently(lambda: self.call("FLOW.START", "held", steps, "ID", "held"))
        poll(self.service.paths, PATIENCE, "the call")

    def complete(self) -> Any:
        self.service.release.set()
        run = patiently(lambda: self.run("held", "held"))
        assert run["state"] == "completed"
        return run

    def finish(self) -> None:
        assert "lost" not in json.dumps(self.complete()["history"])
        assert len(self.service.seen) == 1

    def expect_aborted(self) -> None:
        self.complete()
        first, *repeated = self.service.keys("/")
        assert set(repeated) == {first}


class Programs(RedisSample):
    keyspaces = ("@jobs",)

    def show(self, name: str) -> Any:
        return json.loads(patiently(lambda: self.call("JOB.SHOW", name)))

    def await_end(self, name: str) -> Any:
        poll(lambda: self.show(name)["state"] == "ended", PATIENCE, f"the end of {name}")
        return self.show(name)

    def write(self, item: str) -> None:
        if item not in self.read():
            self.call("JOB.RUN", item, json.dumps({"command": ["true"]}))
        assert (program := self.await_end(item))["exit_code"] == 0, program

    def read(self) -> set[str]:
        programs = json.loads(self.call("JOB.LIST", "ALL"))["programs"]
        return {program["name"] for program in programs} & set(ITEMS)

    def await_output(self) -> None:
        def output() -> Any:
            self.renew()
            return patiently(lambda: self.call("JOB.LOGS", "held"))

        before = output()
        poll(lambda: output() != before, PATIENCE, "further output")

    def hold(self, seconds: int) -> None:
        command = ["sh", "-c", "while sleep 0.2; do echo alive; done"]
        self.call("JOB.RUN", "held", json.dumps({"command": command}))
        self.await_output()

    def renew(self) -> None:
        assert (program := self.show("held"))["state"] != "ended", program

    # The first output may be from before the event.
    def finish(self) -> None:
        self.await_output()
        self.await_output()

    def expect_aborted(self) -> None:
        assert self.show("held")["exit_code"] is None
