// A run of a flow as a drawing: a box for each step, in columns by the steps that it waits for.
import { shown } from "./bytes.js";
import { h } from "./dom.js";

const [BOX, HEIGHT, GAP, ROW] = [190, 68, 44, 84];
const LETTERS = 23; // that fit into a box
const TONES = {
  done: "good",
  completed: "good",
  running: "accent",
  ready: "accent",
  waiting: "accent",
  retrying: "warning",
  compensating: "warning",
  failed: "critical",
  stuck: "critical",
};

export const toneOf = (state) => TONES[state] ?? "note";
export const actionOf = ({ kind, target }) => (target ? `${kind} ${target}` : kind);
export const compensationOf = ({ compensation }) =>
  compensation?.state === "pending" ? undefined : compensation;

function placesOf(steps) {
  const places = new Map();
  const filled = []; // rows, by column
  for (const { name, after } of steps) {
    const column = Math.max(0, ...after.map((other) => places.get(other).column + 1));
    const row = filled[column] ?? 0;
    filled[column] = row + 1;
    places.set(name, { column, x: 1 + column * (BOX + GAP), y: 1 + row * ROW });
  }
  return {
    places,
    width: filled.length * (BOX + GAP) - GAP + 2,
    height: Math.max(...filled) * ROW,
  };
}

// A line that passes other columns runs below the boxes of its row.
function link(from, to) {
  const [left, start, end] = [from.x + BOX, from.y + HEIGHT / 2, to.y + HEIGHT / 2];
  const bend = (x, y, next) => `C${x + GAP / 2} ${y} ${x + GAP / 2} ${next} ${x + GAP} ${next}`;
  const below = from.y + (HEIGHT + ROW) / 2;
  const way =
    to.column === from.column + 1
      ? bend(left, start, end)
      : `${bend(left, start, below)}H${to.x - GAP}${bend(to.x - GAP, below, end)}`;
  return h("path.link", { d: `M${left} ${start}${way}m-7 -4l7 4l-7 4` });
}

function box(step, { x, y }) {
  const undoing = compensationOf(step);
  const state = undoing ? `compensation ${undoing.state}` : step.state;
  const tone = undoing?.state === "done" ? "warning" : toneOf((undoing ?? step).state);
  const line = (kind, down, text) => h(kind, { x: x + 12, y: y + down }, shown(text, LETTERS));
  return h(
    `g.step.${tone}`,
    h("rect", { x, y, width: BOX, height: HEIGHT, rx: 6 }),
    line("text", 20, step.name),
    line("text.detail", 38, actionOf(step)),
    line("text.state", 56, state),
  );
}

export function runDrawing({ steps }) {
  const { places, width, height } = placesOf(steps);
  const links = (step) => step.after.map((other) => link(places.get(other), places.get(step.name)));
  return h(
    "div.scroll",
    { tabindex: 0, role: "group", "aria-label": "Diagram of the run" },
    h(
      "svg.run",
      { width, height, viewBox: `0 0 ${width} ${height}` },
      steps.map(links),
      steps.map((step) => box(step, places.get(step.name))),
    ),
  );
}
