// browser.js PLACES: MQTT.js runs in a page of headless Chromium. test_mqtt.py starts this.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { fileURLToPath } from "node:url";
import { browser, claim, page, places } from "../../../tests/browser/harness.js";

const LIBRARY = fileURLToPath(new URL("node_modules/mqtt/dist/mqtt.min.js", import.meta.url));
const site = createServer((_, response) => {
  response.writeHead(200, { "Content-Type": "text/html; charset=utf-8" }).end("<p>devices");
});
await once(site.listen(places.sitePort, "127.0.0.1"), "listening");

// Returns the retained message of a topic and the size of an echo, or the code of the refusal.
async function visit(host, protocolVersion) {
  await page.goto(`http://${host}:${places.sitePort}/`);
  await page.addScriptTag({ path: LIBRARY });
  return page.evaluate(
    async ([url, version]) => {
      try {
        const options = { protocolVersion: version, reconnectPeriod: 0 };
        const client = await globalThis.mqtt.connectAsync(url, options);
        const next = () => new Promise((done) => client.once("message", (...all) => done(all)));
        const kept = next();
        await client.subscribeAsync(["home/+", "echo"], { qos: 2 });
        const [topic, payload, { retain }] = await kept;
        const echo = next();
        await client.publishAsync("echo", "x".repeat(3e5), { qos: 2 });
        const size = (await echo)[1].length;
        await client.endAsync();
        return [topic, payload.toString(), retain, size];
      } catch (error) {
        return error.code ?? error.message;
      }
    },
    [places.url, protocolVersion],
  );
}

for (const version of [4, 5]) {
  await claim(`a listed page gets a retained message, at protocol level ${version}`, async () => {
    assert.deepEqual(await visit("shop.test", version), ["home/heat", "21.5", true, 3e5]);
  });
}
await claim("a page of another origin cannot use an open node", async () => {
  assert.equal(await visit("other.test", 5), 0x87);
});
await browser.close();
site.close();
