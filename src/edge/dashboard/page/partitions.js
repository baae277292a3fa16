// How the size and the load of a keyspace are spread over its partitions and keys.
import { h } from "./dom.js";
import { count, plural, size } from "./format.js";
import { badge, table } from "./parts.js";

const SLOTS = 16384;
const ROWS_MAX = 8;
const HEIGHT = 40;

// One column for each partition, as wide as its slots. So its area shows the amount.
function strip(title, parts, field, format) {
  const width = (part) => part.last_slot - part.first_slot + 1;
  const density = (part) => part[field] / width(part);
  const most = Math.max(...parts.map(density)) || 1;
  const gap = Math.min(40, SLOTS / parts.length / 8);
  const column = (part) => {
    const height = Math.max(1, (HEIGHT * density(part)) / most);
    return h("rect", {
      x: part.first_slot,
      y: HEIGHT - height,
      width: Math.max(1, width(part) - gap),
      height,
    });
  };
  const total = parts.reduce((sum, part) => sum + part[field], 0);
  return h(
    `figure.by-slot.${field}`,
    h("figcaption", h("span.soft", `${title} by slot`), h("b", format(total))),
    h(
      "svg",
      {
        viewBox: `0 0 ${SLOTS} ${HEIGHT}`,
        preserveAspectRatio: "none",
        role: "img",
        "aria-label": `${title} of each partition`,
      },
      parts.map(column),
    ),
  );
}

function partsTable(name, parts, wanted) {
  const worstFirst = parts.toSorted(
    (a, b) =>
      a.copies_up - b.copies_up ||
      b.commands_per_second - a.commands_per_second ||
      b.bytes - a.bytes,
  );
  const rows = worstFirst
    .slice(0, ROWS_MAX)
    .sort((a, b) => a.first_slot - b.first_slot)
    .map((part) => [
      h("b", part.name),
      `${part.first_slot}–${part.last_slot}`,
      part.leader ? `Node ${part.leader}` : badge("critical", "no leader"),
      badge(part.copies_up < wanted ? "warning" : "good", `${part.copies_up} of ${wanted}`),
      size(part.bytes),
      count(part.commands_per_second),
    ]);
  const columns = ["Partition", "Slots", "Leader", "Replicas up", "Size", "Commands/s"];
  return [
    table(`Partitions of ${name}`, columns, rows),
    parts.length > ROWS_MAX &&
      h("p.soft", `Not listed: ${plural(parts.length - ROWS_MAX, "less notable partition")}.`),
  ];
}

function keyName({ name, is_tag: isTag }) {
  if (name === undefined) return h("span.soft", "You may not read this key");
  return h("code.stored", isTag ? `{${name}}` : name);
}

const hotTable = (name, keys) =>
  keys.length > 0 &&
  table(
    `Hottest keys of ${name}`,
    ["Hottest keys and tags", "In", "Share of its commands", "Commands/s"],
    keys.map((key) => [keyName(key), key.partition, `${key.percent} %`, count(key.amount)]),
  );

export function spread({ name, copies, usage }) {
  if (!usage) return null;
  const { parts, hottest } = usage;
  return h(
    "div.stack.spread",
    parts.length > 1 && [
      h(
        "div.columns",
        strip("Size", parts, "bytes", size),
        strip("Commands/s", parts, "commands_per_second", count),
      ),
      partsTable(name, parts, copies),
    ],
    hotTable(name, hottest),
  );
}
