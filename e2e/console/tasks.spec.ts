// What a new user must manage with objects in the browser alone.
import { bigBucket, bigFolder, largeIndexes, nameAt, seedKeys } from "./harness/keys";
import { button, grid, objectsRoute, row } from "./harness/objects";
import { keyboard, mouse, shareTask, uploadTask } from "./harness/tasks";
import { expect, full, fullTest, signIn, test } from "./harness/test";

const week = 7 * 86_400_000;

fullTest("an upload survives a reload and a restart of the server", async ({ page, startStore }) => {
  test.setTimeout(full ? 1_800_000 : 180_000);
  const store = await startStore();
  await uploadTask(page, { store, url: store.first.consoleURL, signIn }, full);
});

fullTest("uploading and sharing work in a cluster", async ({ page, startStore }) => {
  const store = await startStore({ nodes: 3 });
  const deployment = { store, url: store.first.consoleURL, signIn };
  await shareTask(page, deployment);
  await uploadTask(page, deployment);
});

for (const [name, hands, width] of [
  ["by keyboard alone", keyboard, 1440],
  ["at 360 px", mouse, 360],
] as const) {
  test(`share, download a folder and restore a version ${name}`, async ({ page, store }) => {
    await page.setViewportSize({ width, height: 780 });
    const end = await shareTask(page, { store, url: store.first.consoleURL, signIn }, hands);
    expect(Math.abs(end.getTime() - Date.now() - week)).toBeLessThan(120_000);
  });
}

test("in a huge folder: reach the last key, find one, list the largest", async ({ page, startStore }) => {
  test.setTimeout(full ? 1_800_000 : 180_000);
  const count = full ? 1_000_000 : 23_000;
  const total = count.toLocaleString("en-US");
  const store = await startStore({ args: ["--inline.max", "4KiB"] });
  await seedKeys(store, count);
  await signIn(page, store.first.consoleURL + objectsRoute(bigBucket, { prefix: bigFolder }));
  const footer = page.locator(".object-footer");
  const scroll = (to: number) => grid(page).evaluate((element, top) => element.scrollTo(0, top), to);

  await test.step("scrolling moves a window of 20 pages", async () => {
    for (let pages = 1; pages <= 21; pages++) {
      await expect(footer).toContainText(`to ${pages},000 `);
      await scroll(1e7);
    }
    await expect(footer).toContainText("Rows 2,001 to 22,000");
    await expect(row(page, nameAt(20_999))).toBeInViewport();
    await scroll(0);
    await expect(footer).toContainText("Rows 1,001 to 21,000");
    await expect(row(page, nameAt(2000))).toBeInViewport();
    expect(await grid(page).getByRole("row").count()).toBeLessThan(60);
  });

  await test.step("End, Home and Go to", async () => {
    let requests = 0;
    page.on("request", (request) => void (request.url().includes("list-type") && requests++));
    await grid(page).press("End");
    await expect(row(page, nameAt(count - 1))).toBeInViewport();
    expect(requests).toBeLessThan(100);
    await grid(page).press("Home");
    await expect(row(page, nameAt(0))).toBeInViewport();
    await page.getByLabel("Go to name").fill(nameAt(12_345));
    await page.keyboard.press("Enter");
    await expect(row(page, nameAt(12_345))).toBeInViewport();
    await expect(row(page, nameAt(12_344))).toBeAttached();
    await expect(row(page, nameAt(12_360))).toBeInViewport();
  });

  await test.step("sorting looks at all keys", async () => {
    await button(grid(page), "Size").click();
    await expect(footer).toContainText(`looked at all ${total} keys`, { timeout: 300_000 });
    const largest = largeIndexes(count).map(nameAt).reverse();
    expect((await grid(page).getByRole("link").allTextContents()).slice(0, 3)).toEqual(largest);
    await button(grid(page), "Name").click();
  });

  await test.step("the filter takes a prefix, and Find any part", async () => {
    await page.getByLabel("Filter by prefix").fill("event-002001");
    await expect(footer).toContainText("10 objects");
    await page.getByLabel("Filter by prefix").fill("0021987.JS");
    await button(page, "Find in all names").click();
    await expect(footer).toContainText(`1 match, 0 B · looked at all ${total} keys`, { timeout: 300_000 });
    await expect(row(page, nameAt(21_987))).toBeVisible();
  });
});
