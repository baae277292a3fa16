// Keeps in `live` what /v1/events has reported. The worker relay.js reads the stream.
import { authorization } from "./api.js";
import { redraw } from "./dom.js";

export const WINDOW_MS = 120e3;
const RELAY_SILENCE_MS = 15e3; // a worker that lives reports much sooner, if only a loss
const TIMELINE_MAX = 500;

export const live = {
  connection: "connecting", // or open, lost, locked, or unwatched for a user who may not watch
  trouble: "",
  sample: null,
  points: [],
  findings: null,
  survival: null,
  timeline: [],
  dev: null,
};

// Whether a feature has its keyspace, such as @queues. The first command would create it, so a page
// waits until a client has done that. A user who gets no samples cannot tell, and just asks.
export const isInUse = (keyspace) => live.sample?.features.includes(keyspace) ?? true;

function receive(name, data) {
  if (name === "history") {
    live.points = data.points;
    live.timeline = data.timeline;
  } else if (name === "sample") {
    const { at } = data.total;
    live.sample = data;
    live.points = [...live.points.filter((p) => p.at > at - WINDOW_MS && p.at < at), data.total];
  } else if (name === "timeline") live.timeline = [...live.timeline, data].slice(-TIMELINE_MAX);
  else if (name === "findings")
    Object.assign(live, { findings: data.causes ?? data.findings, survival: data.survival });
  else if (name === "dev") live.dev = data;
}

let relay = null;
let watchdog;

function update({ connection, trouble = "", events = [] }) {
  if (live.connection === "unwatched") return;
  Object.assign(live, { connection, trouble });
  for (const [name, data] of events) receive(name, data);
  expectMessage(connection !== "locked");
  redraw();
}

// The worker may end with another page that crashes.
function expectMessage(expected) {
  clearTimeout(watchdog);
  if (expected && !document.hidden) watchdog = setTimeout(replaceRelay, RELAY_SILENCE_MS);
}

function replaceRelay() {
  relay?.postMessage({ wanted: false });
  relay = null;
  update({ connection: "lost" });
  setTimeout(follow, 1000);
}

function startRelay() {
  // Some browsers of phones have no shared workers, but they show only one page at a time.
  const Kind = globalThis.SharedWorker ?? Worker;
  const worker = new Kind(new URL("relay.js", import.meta.url), { type: "module" });
  worker.onerror = replaceRelay;
  const port = worker.port ?? worker;
  port.onmessage = ({ data }) => update(data);
  return port;
}

// A hidden tab does not follow, so that the node can rest.
export function follow() {
  const isUnwatched = live.connection === "unwatched";
  relay ??= startRelay();
  relay.postMessage({ credentials: authorization, wanted: !document.hidden && !isUnwatched });
  expectMessage(!isUnwatched);
}

// The stream needs the right asterias.view.
export function allowWatching(isAllowed) {
  if (isAllowed === (live.connection !== "unwatched")) return;
  Object.assign(live, { connection: isAllowed ? "connecting" : "unwatched", sample: null });
  follow();
}
