import { readdirSync } from "node:fs";
import { expect, signIn, test } from "./harness/test";

test("the first page has at most 150 KB compressed, and all pages 500 KB", async ({ page, store }) => {
  await signIn(page, store.first.consoleURL);
  await expect(page.getByRole("region", { name: "Throughput" })).toBeVisible();
  const assets = readdirSync(`${process.env.MINIKV_CONSOLE_DIR ?? "../../gateway/api/console/dist"}/assets`);
  const [first, all] = await page.evaluate(async (names) => {
    const transferred = () => {
      const entries = performance.getEntries().filter((e) => e instanceof PerformanceResourceTiming);
      const files = entries.filter((e) => e.entryType === "navigation" || e.name.includes("/assets/"));
      return [...new Map(files.map((e) => [e.name, e.encodedBodySize])).values()].reduce((a, b) => a + b);
    };
    await document.fonts.ready;
    const overview = transferred();
    performance.setResourceTimingBufferSize(1000);
    for (const name of names) await (await fetch(`assets/${name}`)).arrayBuffer();
    return [overview, transferred()];
  }, assets);
  console.log(`Sign-in and overview: ${first} bytes; all pages: ${all} bytes`);
  expect(first).toBeLessThanOrEqual(150_000);
  expect(all).toBeLessThanOrEqual(500_000);
});
