// The programs that have not ended, and the room of the nodes.
import { look, runIn } from "./api.js";
import { shown } from "./bytes.js";
import { h, redraw } from "./dom.js";
import { count, sentence } from "./format.js";
import { actions, badge, button, card, dialog, empty, heading, notice, table } from "./parts.js";

const REFRESH_MS = 2e3;
const PROGRAMS = 25; // on a page
const PREVIEW = 200;
const MEBIBYTE = 2 ** 20;

const command = runIn(0);
// It is fetched only while this page is open. `cursors` lead to the present page.
const known = { cursors: [], page: null, trouble: "" };
let [due, round, isInUse] = [0, 0, false];

// The first command would create the keyspace, so the page waits until a client has done that.
async function readPage() {
  isInUse ||= (await look("keyspace")).keyspaces.some(({ name }) => name === "@jobs");
  if (!isInUse) return { programs: [], nodes: [] };
  const after = known.cursors.at(-1) ?? "";
  return JSON.parse(await command("JOB.LIST", "COUNT", PROGRAMS, "AFTER", after));
}

// The answer of a refresh is dropped if another one has begun meanwhile.
async function refresh(changes = {}) {
  Object.assign(known, changes);
  const own = ++round;
  due = Number.POSITIVE_INFINITY;
  const [answer] = await Promise.allSettled([readPage()]);
  if (own !== round) return;
  known.page = answer.value ?? known.page;
  known.trouble = answer.reason?.message ?? "";
  due = Date.now() + REFRESH_MS;
  redraw();
}

function killButton({ name }) {
  async function submit() {
    await command("JOB.KILL", name);
    await refresh();
    return "The job is being stopped.";
  }
  const body = h("p", "All copies of the job are stopped, and do not start again.");
  const ask = () => dialog({ title: `Kill ${name}`, verb: "Kill", danger: true, body, submit });
  return button("Kill", ask, { kind: "small", label: `Kill ${name}` });
}

function programRow(program) {
  const placed = program.copies.filter(({ host }) => host);
  const { cron, trouble, reason } = program;
  const note = trouble ?? reason ?? (cron && `${cron.schedule}; ${count(cron.missed)} missed`);
  return [
    h("code", program.name),
    trouble ? badge("warning", program.state) : program.state,
    placed.map(({ node }) => node).join(", ") || "–",
    count(program.copies.reduce((sum, { restarts }) => sum + restarts, 0)),
    h("code.stored", shown(program.command, PREVIEW)),
    note ? shown(note, PREVIEW) : "",
    actions(killButton(program)),
  ];
}

const nodeRow = (node) => [
  `${node.node}`,
  node.state,
  `${node.copies} of ${node.copies_max}`,
  `${[node.used_bytes, node.memory_bytes].map((n) => count(Math.round(n / MEBIBYTE))).join(" of ")} MiB`,
];

export function programsPage() {
  if (Date.now() >= due) refresh();
  const { page, cursors, trouble } = known;
  const columns = ["Job", "State", "Nodes", "Restarts", "Command", "Note", "Actions"];
  const turn = (text, to, off) => button(text, () => refresh({ cursors: to }), { off });
  return [
    heading("Jobs", "Jobs and cron entries that have not ended."),
    h("div", !!trouble && notice("warning", sentence(trouble))),
    card(
      "List",
      actions(
        turn("Previous", cursors.slice(0, -1), !cursors.length),
        turn("Next", [...cursors, page?.next], !page?.next),
      ),
      page?.programs.length > 0 && table("List of jobs", columns, page.programs.map(programRow)),
      page?.programs.length === 0 && empty("No job is running", "Try asterias run -- COMMAND."),
    ),
    page?.nodes.length > 0 &&
      card(
        "Capacity",
        null,
        table("Node capacity", ["Node", "State", "Copies", "Memory"], page.nodes.map(nodeRow)),
      ),
  ];
}
