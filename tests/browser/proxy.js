// A reverse proxy on loopback that serves a node under /db/ and changes Host, as nginx does.
import { once } from "node:events";
import { createServer, request } from "node:http";
import { pipeline } from "node:stream";

// Returns the address of the dashboard. `intercept` may answer a request, and then returns true.
export async function startProxy(node, intercept) {
  const server = createServer((asked, answer) => {
    if (intercept(asked, answer)) return;
    if (!asked.url.startsWith("/db/")) return answer.writeHead(404).end();
    const how = { method: asked.method, headers: { ...asked.headers, host: new URL(node).host } };
    const passed = request(node + asked.url.slice("/db/".length), how, (reply) =>
      pipeline(reply, answer.writeHead(reply.statusCode, reply.headers), () => {}),
    );
    pipeline(asked, passed, (error) => error && answer.destroy());
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}/db/`;
}
