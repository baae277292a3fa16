// A drawing of the exchanges, each with lines to the queues and exchanges that are bound to it.
import { runIn } from "./api.js";
import { identity, shown } from "./bytes.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { Pager } from "./pager.js";
import { actions, button, card, empty } from "./parts.js";

const EXCHANGES = 6; // on a page
const FEW = 6; // bindings of an exchange, until more are asked for
const MOST = 1000;
const [WIDTH, BOX, ROW, BEND] = [960, 280, 34, 100];
const LETTERS = 34; // that fit into a box

let view;

export function resetBindings(prefix) {
  view = { pager: new Pager("EXCHANGE.LIST", EXCHANGES, prefix), wanted: new Map(), found: null };
}
resetBindings("");

export async function refreshBindings() {
  const into = view;
  const withRoutes = async (one) => {
    const wanted = into.wanted.get(identity(one.name)) ?? FEW;
    return { ...one, routes: await runIn(0)("EXCHANGE.BINDINGS", one.name, "COUNT", wanted) };
  };
  into.found = await Promise.all((await into.pager.read()).map(withRoutes));
}

const box = (kind, x, y, text) =>
  h(
    `g.${kind}`,
    h("rect", { x, y: y - 13, width: BOX, height: 26, rx: kind === "exchange" ? 13 : 4 }),
    h("text", { x: x + 12, y: y + 4 }, text),
  );

// The arguments of a binding are its pattern in a headers exchange.
const patternOf = (type, route) =>
  type === "fanout" ? "" : shown(type === "headers" ? route.arguments : route.pattern, LETTERS);

function drawing({ name, type, routes }) {
  const height = Math.max(1, routes.length) * ROW;
  const from = Math.min(height, FEW * ROW) / 2;
  const right = WIDTH - BOX - 1;
  const line = (route, i) => {
    const y = (i + 0.5) * ROW;
    const bend = `C${BOX + BEND / 2} ${from} ${BOX + BEND / 2} ${y} ${BOX + BEND} ${y}`;
    return h(
      "g",
      h("path.link", { d: `M${BOX + 1} ${from}${bend}H${right}m-7 -4l7 4l-7 4` }),
      h("text.detail", { x: BOX + BEND + 8, y: y - 5 }, patternOf(type, route)),
      box(route.kind, right, y, shown(route.destination, LETTERS)),
    );
  };
  return h(
    "svg.routes",
    { viewBox: `0 0 ${WIDTH} ${height}`, role: "group", "aria-label": `Routes of ${shown(name)}` },
    routes.map(line),
    box("exchange", 1, from, `${shown(name, LETTERS - type.length - 3)} · ${type}`),
  );
}

function exchangePart(exchange, refresh) {
  const { name, bindings, routes } = exchange;
  const more = () => {
    view.wanted.set(identity(name), Math.min(MOST, 5 * routes.length));
    return refresh();
  };
  return h(
    "div",
    h("div.scroll", { tabindex: 0, role: "group", "aria-label": shown(name) }, drawing(exchange)),
    routes.length >= FEW &&
      bindings > routes.length &&
      actions(
        h("small", `${count(routes.length)} of ${count(bindings)} bindings`),
        routes.length < MOST
          ? button("More", more, { kind: "small", label: `More bindings of ${shown(name)}` })
          : h("small", "Use asterias queue exchange bindings for the rest."),
      ),
  );
}

export const bindingsCard = (refresh) =>
  view.found &&
  card(
    "Bindings",
    view.pager.buttons("exchanges", refresh),
    view.found.map((exchange) => exchangePart(exchange, refresh)),
    view.found.length === 0 &&
      empty("No exchange is found", "Try asterias queue exchange create events topic."),
  );
