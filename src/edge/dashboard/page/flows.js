// The runs of flows, the newest first, and one of them with its drawing and its history.
import { look, runIn } from "./api.js";
import { shown } from "./bytes.js";
import { h, redraw } from "./dom.js";
import { count, millis, plural, sentence } from "./format.js";
import {
  actions,
  attempt,
  badge,
  button,
  card,
  dialog,
  empty,
  facts,
  field,
  heading,
  input,
  notice,
  select,
  table,
} from "./parts.js";
import { actionOf, compensationOf, runDrawing, toneOf } from "./run_drawing.js";

const REFRESH_MS = 2e3;
const RUNS = 25; // on a page
const PREVIEW = 300;
const STATES = ["running", "compensating", "stuck", "completed", "compensated"];

const command = runIn(0);
const read = async (...words) => JSON.parse(await command(...words));
// It is fetched only while this page is open. `cursors` lead to the present page.
const known = { name: "", state: "", cursors: [], page: null, run: null, trouble: "" };
let [due, round, isInUse] = [0, 0, false];

// The first command would create the keyspace, so the page waits until a client has done that.
async function readPage() {
  isInUse ||= (await look("keyspace")).keyspaces.some(({ name }) => name === "@flows");
  const options = Object.entries({
    NAME: known.name,
    STATE: known.state,
    AFTER: known.cursors.at(-1),
  }).filter(([, value]) => value);
  return isInUse ? read("FLOW.LIST", "COUNT", RUNS, ...options.flat()) : { runs: [] };
}

const readRun = (run) => (run && !run.ended_ms ? read("FLOW.SHOW", run.name, run.id) : run);

// The answers of a refresh are dropped if another one has begun meanwhile.
async function refresh(changes = {}) {
  Object.assign(known, changes);
  const own = ++round;
  due = Number.POSITIVE_INFINITY;
  const answers = await Promise.allSettled([readPage(), readRun(known.run)]);
  if (own !== round) return;
  known.page = answers[0].value ?? known.page;
  known.run = answers[1].reason?.code === "NOTFOUND" ? null : (answers[1].value ?? known.run);
  known.trouble = answers.find(({ reason }) => reason)?.reason.message ?? "";
  due = Date.now() + REFRESH_MS;
  redraw();
}

async function choose({ name, id }) {
  await refresh({ run: await read("FLOW.SHOW", name, id) });
  scrollTo(0, 0);
}

const CHANGES = {
  "Cancel run": ["FLOW.CANCEL", "The run stops, and its steps are compensated."],
  Retry: ["FLOW.RETRY", "The stuck compensations are tried again."],
  Skip: ["FLOW.SKIP", "The stuck compensations never run. Undo their steps by hand."],
};

function changeButton(verb, { name, id }) {
  const [word, effect] = CHANGES[verb];
  async function submit() {
    await command(word, name, id);
    await refresh();
    return effect;
  }
  const title = `${verb}: ${shown(name)} ${shown(id)}`;
  const danger = verb !== "Retry";
  return button(verb, () => dialog({ title, verb, danger, body: h("p", effect), submit }));
}

const stored = (text) => !!text && h("code.stored", shown(text, PREVIEW));
const stateBadge = (state) => badge(toneOf(state), state);
const dateOf = (ms) => new Date(ms).toLocaleString();

function stepRows(step) {
  const row = (name, action) => [
    name,
    actionOf(action),
    [stateBadge(action.state), action.due_ms ? ` until ${dateOf(action.due_ms)}` : ""],
    stored(action.error ?? JSON.stringify(action.result)),
  ];
  const undoing = compensationOf(step);
  return [row(step.name, step), ...(undoing ? [row(`${step.name} (compensation)`, undoing)] : [])];
}

function runCard(run) {
  const eventRow = ({ at_ms, step, compensation, event, detail }) => [
    millis(at_ms - run.started_ms),
    compensation ? `${step} (compensation)` : step,
    event,
    stored(detail),
  ];
  const verbs = { running: ["Cancel run"], stuck: ["Retry", "Skip"] }[run.state] ?? [];
  return card(
    `Run ${shown(run.name)} ${shown(run.id)}`,
    actions(
      verbs.map((verb) => changeButton(verb, run)),
      button("Close", () => refresh({ run: null })),
    ),
    facts({
      State: stateBadge(run.state),
      Started: `${dateOf(run.started_ms)} by ${shown(run.user)}`,
      [run.call ? "Call" : "Input"]: stored(run.call ?? JSON.stringify(run.input)),
      ...(run.error && { Cause: stored(run.error) }),
    }),
    runDrawing(run),
    table("Steps", ["Step", "Action", "State", "Result or error"], run.steps.flatMap(stepRows)),
    table("History", ["After", "Step", "Event", "Detail"], run.history.map(eventRow)),
  );
}

const runRow = (run) => [
  stored(run.name),
  stored(run.id),
  stateBadge(run.state),
  dateOf(run.started_ms),
  run.ended_ms ? millis(run.ended_ms - run.started_ms) : "–",
  actions(
    button("Show", () => choose(run), {
      kind: "small",
      label: `Show ${shown(run.name)} ${shown(run.id)}`,
    }),
  ),
];

function runsCard({ page, name, state, cursors }) {
  const onsubmit = attempt((event) => {
    const form = new FormData(event.target);
    return refresh({ name: form.get("name").trim(), state: form.get("state"), cursors: [] });
  });
  const columns = ["Flow", "ID", "State", "Started", "Duration", "Actions"];
  return card(
    "Runs",
    actions(
      button("Newer", () => refresh({ cursors: cursors.slice(0, -1) }), { off: !cursors.length }),
      button("Older", () => refresh({ cursors: [...cursors, page.next] }), { off: !page?.next }),
    ),
    h(
      "form.search",
      { role: "search", onsubmit },
      field("Flow", input("name", { value: name, placeholder: "any" })),
      field("State", select("state", [["", "any"], ...STATES.map((one) => [one])], state)),
      h("button", "Search"),
    ),
    page?.counts &&
      facts(Object.fromEntries(STATES.map((one) => [sentence(one), count(page.counts[one])]))),
    page?.runs.length > 0 && table("List of runs", columns, page.runs.map(runRow)),
    page?.runs.length === 0 &&
      (page.next
        ? empty("No run is found on this page", "Older runs may match.")
        : empty("No run is found", "Try asterias flow run FILE.")),
  );
}

export function flowsPage() {
  if (Date.now() >= due) refresh();
  const stuck = known.page?.counts?.stuck;
  const advice = "Search for the state stuck, and retry or skip the compensation.";
  // Each part keeps its place, so that a half-typed search survives the coming of another part.
  return [
    heading("Flows", "Sagas and queued calls, with each of their steps."),
    h("div", !!known.trouble && notice("warning", sentence(known.trouble))),
    h(
      "div",
      stuck > 0 && notice("warning", `An operator is needed for ${plural(stuck, "run")}`, advice),
    ),
    h("div", known.run && runCard(known.run)),
    runsCard(known),
  ];
}
