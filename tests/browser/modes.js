// The page on which `asterias dev` shows what each mode does in a cut.
import { audit, card, claim, page, places, post, press, screenshot, see } from "./harness.js";

const row = (mode, node) => card(`Mode ${mode}`).getByRole("row").nth(node);

await claim("in a cut only the mode ap answers everywhere, and then it converges", async () => {
  await page.goto(`${places.dev}#modes`);
  await press("Start writing");
  for (const mode of ["cp", "sync", "async", "ap"]) await see("Converged", card(`Mode ${mode}`));
  await press("Cut 1–2");
  await press("Cut 1–3");
  await see("Diverged by", card("Mode ap"));
  await see("Refuses or waits", row("cp", 1));
  await see("Refuses or waits", row("sync", 2));
  await see("Accepts writes", row("cp", 2));
  for (const node of [1, 2, 3]) await see("Accepts writes", row("ap", node));
  await audit();
  await screenshot("modes", { height: 900 });
  await press("Heal 1–2");
  await press("Heal 1–3");
  for (const mode of ["cp", "sync", "ap"]) await see("Converged", card(`Mode ${mode}`));
  await see(/Converged|lost$/, card("Mode async").locator("header"));
  await press("Stop writing");
  await page.goto(`${places.dev}#keyspaces`);
  await see("Unsynchronised writes", card("try-ap"));
  await see("A read merges R replicas", card("try-ap"));
  await post(`${places.dev}v1/dev?op=finish`, {});
  for (const mode of ["cp", "sync", "async", "ap"])
    await post(`${places.dev}v1/admin/keyspace?op=drop&force=1&name=try-${mode}`, {});
});
