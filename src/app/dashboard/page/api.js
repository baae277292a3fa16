// Requests to the process that served this page. The password stays in this module's memory.
import { base64Of } from "./bytes.js";

let authorization = {};

export function useCredentials(user, password) {
  authorization = { Authorization: `Basic ${base64Of(`${user}:${password}`)}` };
}

// Throws an Error with the words of the server and its `status`.
export async function request(path, body, signal = AbortSignal.timeout(30e3)) {
  const response = await fetch(path, {
    method: body ? "POST" : "GET",
    body: body && JSON.stringify(body),
    headers: { "Content-Type": "application/json", ...authorization },
    credentials: "omit", // the browser would open its own dialog for a password
    cache: "no-store",
    signal,
  }).catch(() => {
    throw new Error("The node did not answer. A change may or may not have taken effect.");
  });
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({}));
  const reason = problem.detail ?? problem.error ?? `The node answered ${response.status}.`;
  throw Object.assign(new Error(reason), { status: response.status });
}

const json = async (path, query, body) =>
  (await request(`/v1/${path}?${new URLSearchParams(query)}`, body)).json();

export const look = (page) => json(`admin/${page}`, {});
export const order = (page, query) => json(`admin/${page}`, query, {});
export const orderDev = (query) => json("dev", query, {});
export const command = async (db, words) => (await json("command", { db }, words)).result;

export async function transaction(db, commands) {
  const { results } = await json("transaction", { db }, commands);
  const failed = results.find((reply) => reply.error);
  if (failed) throw new Error(failed.error);
}
