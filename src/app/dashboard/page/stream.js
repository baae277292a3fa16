// Follows /v1/events and keeps what it has reported in `live`. EventSource cannot send a password,
// so this reads the stream with fetch.
import { request } from "./api.js";
import { redraw } from "./dom.js";

export const WINDOW_MS = 120e3;
const SILENCE_MS = 6e3;
const TIMELINE_MAX = 500;

export const live = {
  connection: "connecting", // or open, lost, locked
  trouble: "",
  sample: null,
  points: [],
  findings: null,
  timeline: [],
  dev: null,
};

function receive(name, data) {
  if (name === "history") {
    live.points = data.points;
    live.timeline = data.timeline;
  } else if (name === "sample") {
    const { at } = data.total;
    live.sample = data;
    live.points = [...live.points.filter((p) => p.at > at - WINDOW_MS && p.at < at), data.total];
  } else if (name === "timeline") live.timeline = [...live.timeline, data].slice(-TIMELINE_MAX);
  else if (name === "findings") live.findings = data.findings;
  else if (name === "dev") live.dev = data;
}

async function read(abort) {
  let watchdog = setTimeout(() => abort.abort(), SILENCE_MS);
  const response = await request("/v1/events", undefined, abort.signal);
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    clearTimeout(watchdog);
    watchdog = setTimeout(() => abort.abort(), SILENCE_MS);
    const blocks = (rest + piece.value).split("\n\n");
    rest = blocks.pop();
    for (const block of blocks) {
      const event = /event: (\w+)\ndata: ([^\n]*)/.exec(block);
      if (event) receive(event[1], JSON.parse(event[2]));
    }
    live.connection = "open";
    redraw();
  }
}

let current = null;

// A hidden tab does not follow: the node can rest, and the browser has only six connections to it.
export async function follow() {
  current?.abort();
  const abort = new AbortController();
  current = abort;
  if (document.hidden) return;
  const error = await read(abort).catch((thrown) => thrown);
  if (current !== abort) return;
  live.connection = error?.status === 401 ? "locked" : "lost";
  live.trouble = error?.status ? error.message : "";
  if (live.connection === "lost") setTimeout(() => current === abort && follow(), 1000);
  redraw();
}
