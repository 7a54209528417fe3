import type { Page } from "@playwright/test";
import { expect, fullTest, shownCommand, signIn, test } from "./harness/test";

const row = (page: Page, table: string, name: string) =>
  page.getByRole("table", { name: table }).getByRole("row").filter({ hasText: name });

test("add and drain a node, see a dead one, and sign in without a quorum", async ({ page, startStore }) => {
  const store = await startStore({ nodes: 3, args: ["--shards", "16", "--rebalance.delay", "1s"] });
  await store.s3("PUT", "data");
  await store.s3("PUT", "data", "large", { body: "x".repeat(1 << 20) });
  await signIn(page, `${store.first.consoleURL}#/nodes`);
  const dialog = page.getByRole("dialog");

  await page.getByRole("button", { name: "Add node" }).click();
  await expect(dialog).toContainText(store.first.rpc);
  await page.keyboard.press("Escape");
  await store.addNode();
  await expect(row(page, "Nodes", "node-4").locator("[data-title=Shards]")).toHaveText(/^[1-9]/, { timeout: 90_000 });

  await page.getByRole("button", { name: "Actions for node-4" }).click();
  await page.getByRole("menuitem", { name: "Drain" }).click();
  const drain = await shownCommand(dialog);
  await dialog.getByRole("button", { name: "Drain" }).click();
  await expect(row(page, "Nodes", "node-4")).toContainText("Drained", { timeout: 90_000 });
  await store.run(drain);

  await page.getByRole("link", { name: "Maintenance" }).click();
  await page.getByRole("button", { name: "Start verification" }).click();
  await dialog.getByRole("button", { name: "Start" }).click();
  await expect(page.locator(".drawer")).toContainText(/Finished.*Objects checked1/);
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Download backup" }).click();
  const download = page.waitForEvent("download");
  await dialog.getByRole("button", { name: "Download" }).click();
  expect(await (await download).failure()).toBeNull();

  await page.getByRole("link", { name: "Nodes" }).click();
  await store.nodes[2]?.kill();
  await expect(row(page, "Nodes", "node-3")).toContainText("Down");
  await expect(page.getByText("minikv node replace node-3")).toBeVisible();

  await store.nodes[1]?.kill();
  await page.getByRole("button", { name: "Root user" }).click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await expect(page.getByLabel("Secret key")).toBeVisible();
  await signIn(page, store.first.consoleURL);
  await expect(page.getByText("are down: nothing can be read or written").first()).toBeVisible();
});

fullTest(
  "an empty store shows the first steps, and keeps old data dated while the server is down",
  async ({ page, startStore }) => {
    const store = await startStore();
    await signIn(page, store.first.consoleURL);
    await expect(page.getByRole("heading", { name: "Get started" })).toBeVisible();
    await page.keyboard.press("Control+k");
    await page.keyboard.type("nod");
    await page.keyboard.press("Enter");
    await expect(page.getByText("This store is a single process")).toBeVisible();
    await store.first.kill();
    await expect(page.getByText(/Showing data from/)).toBeVisible();
    await store.first.start();
    await expect(page.getByText(/Showing data from/)).toBeHidden();
  },
);

fullTest("a single process says how to grow, and offers no cluster actions", async ({ page, store }) => {
  await signIn(page, `${store.first.consoleURL}#/nodes`);
  await expect(page.getByText("This store is a single process")).toBeVisible();
  await expect(page.getByRole("button", { name: /Add node|Add coordinator|Actions for/ })).toHaveCount(0);
  await expect(page.getByRole("link", { name: "Rebalancing" })).toBeHidden();
  await page.goto(`${store.first.consoleURL}#/rebalance`);
  await expect(page.getByText("In a cluster, shards move")).toBeVisible();
  await expect(page.getByText("This store is a single process")).toBeVisible();
});
