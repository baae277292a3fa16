// A figure with its recent past. The pointer picks one moment in all charts.
import { h, redraw } from "./dom.js";
import { time } from "./format.js";
import { WINDOW_MS, live } from "./stream.js";

const WIDTH = 600;
const HEIGHT = 100;
const HOLE_MS = 4e3; // samples further apart are not joined

let pointer = null; // from 0 at the left edge to 1

function onpointermove(event) {
  const box = event.currentTarget.getBoundingClientRect();
  pointer = (event.clientX - box.left) / box.width;
  redraw();
}

function onpointerleave() {
  pointer = null;
  redraw();
}

function ceiling(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 3, 5, 10].find((step) => step * power >= value);
}

function runsOf(points) {
  const runs = [];
  points.forEach((point, i) => {
    if (i === 0 || point.at - points[i - 1].at > HOLE_MS) runs.push([]);
    runs.at(-1).push(point);
  });
  return runs;
}

// The course of a figure in little space. `figureOf` takes a point.
export function sparkline(figureOf) {
  const { points } = live;
  const top = Math.max(1, ...points.map(figureOf));
  const [from, to] = [points[0]?.at, points.at(-1)?.at];
  const at = (point) =>
    `${Math.round((WIDTH * (point.at - from)) / (to - from || 1))} ${HEIGHT * (1 - figureOf(point) / top)}`;
  return h(
    "svg.sparkline.series-0",
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    runsOf(points).map((run) => h("path.curve", { d: `M${run.map(at).join("L")}` })),
  );
}

// `series` maps names to functions that take a point. The scale ends at `least` or above.
// Without `own` points, the chart shows the samples of the cluster.
export function chart({ title, series, format, least, hint, own }) {
  const points = own ?? live.points;
  const fields = Object.keys(series);
  const now = own?.at(-1) ?? live.sample.total;
  const span = Math.min(WINDOW_MS, Math.max(20e3, now.at - (points[0] ?? now).at));
  const peak = Math.max(
    0,
    ...points.flatMap((point) => fields.map((field) => series[field](point))),
  );
  const top = ceiling(Math.max(least, peak));
  const x = (point) => Math.round(WIDTH * (1 - (now.at - point.at) / span));
  const y = (value) => HEIGHT * (1 - value / top);
  const picked = (pointer !== null && points.find((point) => x(point) >= pointer * WIDTH)) || now;
  const acted = live.timeline.filter((e) => e.severity === "action" && x(e) >= 0 && e.at <= now.at);
  const curve = (field, i) =>
    runsOf(points).map((run) => {
      const d = `M${run.map((point) => `${x(point)} ${y(series[field](point))}`).join("L")}`;
      return h(
        `g.series-${i}`,
        h("path.area", { d: `${d}V${HEIGHT}H${x(run[0])}z` }),
        h("path.curve", { d }),
      );
    });
  return h(
    "section.card.chart",
    { "aria-label": title },
    h("h2", { title: hint }, title),
    h(
      "p.figures",
      fields.map((field, i) => h(`span.series-${i}`, h("b", format(series[field](picked))), field)),
    ),
    h("small.scale", format(top)),
    h(
      "svg",
      {
        viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
        preserveAspectRatio: "none",
        role: "img",
        "aria-label": `${hint} The peak is ${format(peak)}.`,
        onpointermove,
        onpointerleave,
      },
      h("path.grid", { d: [0, HEIGHT / 2, HEIGHT].map((at) => `M0 ${at}H${WIDTH}`).join("") }),
      h("path.acted", { d: acted.map((event) => `M${x(event)} 0V${HEIGHT}`).join("") }),
      fields.map(curve).reverse(),
      fields.map((field, i) =>
        h(`path.tip.series-${i}`, { d: `M${x(picked)} ${y(series[field](picked))}h0` }),
      ),
      picked !== now && h("path.cursor", { d: `M${x(picked)} 0V${HEIGHT}` }),
    ),
    h(
      "small.axis",
      h("span", `${Math.round(span / 1e3)} s ago`),
      h("span", picked === now ? "now" : time(picked.at)),
    ),
  );
}
