// Measures the console and prints the figures. It asserts none of them, because they depend on
// the machine. Run it with MINIKV_MEASURE=1 npx playwright test budgets.
import path from "node:path";
import type { Page } from "@playwright/test";
import { drop, MiB, writeSample } from "./harness/files";
import { bigBucket, bigFolder, nameAt, seedKeys } from "./harness/keys";
import { button, grid, objectsRoute, row, tray } from "./harness/objects";
import { expect, signIn, test } from "./harness/test";

test.skip(!process.env.MINIKV_MEASURE, "a measurement; set MINIKV_MEASURE=1");
test.setTimeout(1_800_000);

const patient = expect.configure({ timeout: 900_000 });
const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
const report = (name: string, value: string) => console.log(`${name.padEnd(48)} ${value}`);

async function seconds(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return (performance.now() - start) / 1000;
}

async function heap(page: Page): Promise<string> {
  const { usedSize } = await (await page.context().newCDPSession(page)).send("Runtime.getHeapUsage");
  return `${(usedSize / 1e6).toFixed(0)} MB`;
}

/** Milliseconds from a change of the route to the frame that shows the row. */
function timeToRow(page: Page, route: string, name: string): Promise<number> {
  const measure = async ([route = "", name = ""]: string[]) => {
    const start = performance.now();
    location.hash = route;
    while (!document.querySelector("[role=grid]")?.textContent?.includes(name))
      await new Promise(requestAnimationFrame);
    return performance.now() - start;
  };
  return page.evaluate(measure, [route, name]);
}

test("the first page", async ({ page, store }) => {
  await signIn(page, store.first.consoleURL);
  const devTools = await page.context().newCDPSession(page);
  const times: number[] = [];
  for (let i = 0; i < 9; i++) {
    await devTools.send("Network.clearBrowserCache");
    await page.reload({ waitUntil: "commit" });
    const shown = await page.waitForFunction(() => document.querySelector(".stat-value") && performance.now());
    times.push(Number(await shown.jsonValue()));
  }
  report("Overview, median and slowest of 9", `${median(times).toFixed(0)} ms, ${Math.max(...times).toFixed(0)} ms`);
});

test("a million keys", async ({ page, startStore }) => {
  const count = 1_000_000;
  const store = await startStore({ args: ["--inline.max", "4KiB"] });
  await seedKeys(store, count);
  await signIn(page, store.first.consoleURL + objectsRoute(bigBucket));
  const times: number[] = [];
  for (let i = 0; i < 9; i++) {
    await timeToRow(page, objectsRoute(bigBucket), bigFolder);
    times.push(await timeToRow(page, objectsRoute(bigBucket, { prefix: bigFolder }), nameAt(0)));
  }
  report("First rows, median and slowest of 9", `${median(times).toFixed(0)} ms, ${Math.max(...times).toFixed(0)} ms`);

  const footer = page.locator(".object-footer");
  for (let pages = 1; pages <= 50; pages++) {
    await expect(footer).toContainText(`to ${pages},000 `);
    await grid(page).evaluate((element) => element.scrollTo(0, 1e7));
  }
  report("Heap after scrolling through 50,000 rows", await heap(page));

  const toEnd = await seconds(async () => {
    await grid(page).press("End");
    await row(page, nameAt(count - 1)).waitFor();
  });
  report("Jump to the last key", `${toEnd.toFixed(1)} s`);
  const sorting = await seconds(async () => {
    await button(grid(page), "Size").click();
    await patient(footer).toContainText("looked at all");
  });
  report("Sort all by size", `${sorting.toFixed(1)} s`);
});

test("uploads beside aws s3 cp", async ({ page, startStore }) => {
  const store = await startStore();
  await store.s3("PUT", "speed");
  writeSample(path.join(store.dir, "large/film.mov"), 1024 * MiB);
  for (let i = 0; i < 5000; i++) writeSample(path.join(store.dir, `small/frame-${i}.raw`), 10_000);
  await signIn(page, store.first.consoleURL + objectsRoute("speed"));
  for (const [folder, label, done] of [
    ["large", "One file of 1 GiB", "Uploaded 1 file"],
    ["small", "5,000 files of 10 kB", "Uploaded 5,000 files"],
  ] as const) {
    await expect(button(page, "New folder")).toBeVisible();
    const cli = await seconds(() =>
      store.run(`aws s3 cp --quiet --recursive ${folder} s3://speed/cli/ --endpoint-url ${store.first.s3URL}`),
    );
    const browser = await seconds(async () => {
      await drop(page, [path.join(store.dir, folder)]);
      const shows = (text: string) => document.querySelector(".tray h2")?.textContent === text;
      await page.waitForFunction(shows, done, { polling: 100, timeout: 900_000 });
    });
    report(
      label,
      `console ${browser.toFixed(1)} s, aws ${cli.toFixed(1)} s, speed ratio ${(cli / browser).toFixed(2)}`,
    );
    report("Heap afterwards", await heap(page));
    await button(tray(page), "Clear uploads").click();
  }
});
