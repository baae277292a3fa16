// The buttons of `asterias dev`, beside what the clients of its checker meet.
import { orderDev } from "./api.js";
import { h } from "./dom.js";
import { count, millis, plural } from "./format.js";
import { isCut, pairsOf } from "./nodes.js";
import { actions, button, card, facts, notice } from "./parts.js";
import { live } from "./stream.js";

const SLOTS = 80;

// One mark for each quarter of a second: "+" if a write was acknowledged, else "-".
function strip(marks) {
  const all = [...marks.padStart(SLOTS)];
  const bars = (tone, mark, from) =>
    h(`path.${tone}`, {
      d: all.map((m, i) => (m === mark ? `M${i * 4} ${from}h3V20h-3z` : "")).join(""),
    });
  const label = { "+": "Writes succeed", "-": "Writes fail or wait" }[marks.at(-1)] ?? "No writes";
  return h(
    "svg.strip",
    {
      viewBox: `0 0 ${SLOTS * 4} 20`,
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": label,
    },
    bars("idle", " ", 0),
    bars("good", "+", 0),
    bars("critical", "-", 11),
  );
}

function nodeRow({ node, process, availability }) {
  const act = (text, off) =>
    button(text, () => orderDev({ op: text.toLowerCase(), node }), {
      kind: "small",
      label: `${text} node ${node}`,
      off,
    });
  return h(
    "li",
    h("b", `Node ${node}`),
    strip(availability),
    actions(
      act("Kill", process === "ended"),
      act("Stop", process !== "running"),
      process === "frozen" ? act("Resume") : act("Freeze", process !== "running"),
      act("Restart"),
    ),
  );
}

export function linkButton([a, b]) {
  const [text, kind] = isCut(a, b) ? ["Heal", "small.primary"] : ["Cut", "small"];
  return button(
    `${text} ${a.node}–${b.node}`,
    () => orderDev({ op: text.toLowerCase(), node: a.node, other: b.node }),
    { kind },
  );
}

function verdict({ state, verified, lost, wrong, current }) {
  if (state === "idle") {
    return notice(
      "note",
      "The checker starts with the first fault",
      "It writes through every node and reads everything back.",
    );
  }
  if (lost > 0 || wrong > 0) {
    return notice(
      "critical",
      lost > 0
        ? `${plural(lost, "acknowledged write")} lost`
        : `${plural(wrong, "write")} repeated, out of order, or stored although refused`,
      "This is a bug in Asterias, unless you changed or flushed the keys asterias-checker-*.",
    );
  }
  if (verified === 0 || !current) {
    return notice(
      "warning",
      "No verdict yet",
      "The checker waits until it can read the writes back.",
    );
  }
  return notice(
    "good",
    "No acknowledged write was lost",
    `The checker read ${plural(verified, "write")} back: each is there once, in order.`,
  );
}

export function faultsCard() {
  const { nodes, checker } = live.dev;
  const leader = live.sample.keyspaces.find((k) => k.name === "default")?.leader;
  const killable = nodes.some(({ node, process }) => node === leader && process !== "ended");
  const running = checker.state === "running";
  return card(
    "Break it",
    actions(
      button(
        running ? "Stop checker" : "Start checker",
        () => orderDev({ op: running ? "finish" : "check" }),
        { off: checker.state === "finishing" },
      ),
      button("Kill the leader", () => orderDev({ op: "kill", node: leader }), {
        kind: "danger",
        off: !killable,
      }),
    ),
    h(
      "ul.faults",
      nodes.map(nodeRow),
      nodes.length > 1 && h("li.links", h("b", "Links"), actions(pairsOf(nodes).map(linkButton))),
    ),
    h("small", "The bars show whether writes through each node succeeded in the last 20 seconds."),
    facts({
      "Longest gap since last action": checker.state === "idle" ? "–" : millis(checker.gap_ms),
      Acknowledged: count(checker.acknowledged),
      Refused: count(checker.refused),
      Unknown: count(checker.unknown),
      Lost: count(checker.lost),
    }),
    verdict(checker),
  );
}
