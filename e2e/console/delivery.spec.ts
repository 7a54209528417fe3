import type { Page } from "@playwright/test";
import { button, choose, createBucket, dialog, keysOf } from "./harness/objects";
import { root, type Store } from "./harness/store";
import { expect, fullTest, shownCommand, signIn, test } from "./harness/test";
import { Webhook } from "./harness/webhook";

let hook: Webhook;

test.beforeEach(async () => {
  hook = await Webhook.start();
});

test.afterEach(() => hook.stop());

async function replicate(page: Page, store: Store): Promise<void> {
  await button(page, "Add replication").click();
  await dialog(page).getByLabel("S3 endpoint of the remote").fill(store.first.s3URL);
  await dialog(page).getByLabel("Bucket at the remote").fill("copy");
  await dialog(page).getByLabel("Access key at the remote").fill(root.accessKey);
  await dialog(page).getByLabel("Secret key at the remote").fill(root.secretKey);
  await dialog(page).getByText("More options").click();
  await dialog(page).getByLabel("Name of the remote").fill("offsite");
  expect(await shownCommand(dialog(page))).not.toContain(root.secretKey);
  await button(dialog(page), "Add rule").click();
  await expect(page.getByRole("region", { name: "offsite" })).toBeVisible();
}

async function verify(page: Page, result: string): Promise<void> {
  await button(page, "Verify").click();
  await button(dialog(page), "Start").click();
  await expect(page.getByRole("dialog", { name: "Verification" })).toContainText(result);
  await page.keyboard.press("Escape");
}

test("a bucket gets a notification rule and a replica", async ({ page, startStore }) => {
  const store = await startStore({ env: hook.env });
  await createBucket(store, "photos");
  await signIn(page, `${store.first.consoleURL}#/buckets/photos/notifications`);
  await button(page, "Add rule").click();
  await expect(dialog(page).getByRole("combobox", { name: "Target" })).toContainText("uploads");
  await dialog(page).getByLabel("Key suffix").fill(".jpg");
  await button(dialog(page), "Save").click();
  await expect(page.getByText("Keys that end with .jpg")).toBeVisible();
  await store.s3("PUT", "photos", "cat.jpg", { body: "meow" });
  await expect.poll(() => hook.bodies.join()).toContain("cat.jpg");

  await page.getByRole("link", { name: "Replication" }).click();
  await replicate(page, store);
  await expect.poll(() => keysOf(store, "copy")).toEqual(["cat.jpg"]);
  await page.getByRole("link", { name: "Deliveries" }).click();
  await expect(page.getByRole("table", { name: "Workers" })).toContainText(/uploads:webhook.*offsite/);
});

fullTest("a failing target shows its error and lag, and its changes are skipped", async ({ page, startStore }) => {
  const store = await startStore({ env: hook.env });
  await createBucket(store, "photos");
  await signIn(page, `${store.first.consoleURL}#/buckets/photos/notifications`);
  await button(page, "Test uploads").click();
  await expect(dialog(page)).toContainText("Delivered in");
  await page.keyboard.press("Escape");

  hook.status = 500;
  await button(page, "Add rule").click();
  await dialog(page).getByRole("combobox", { name: "Target" }).waitFor();
  await dialog(page).getByLabel("Key prefix").fill("<a> & b/");
  await button(dialog(page), "Save").click();
  await expect(dialog(page).getByRole("alert")).toContainText("500");
  await dialog(page).getByLabel("Test the targets first").uncheck();
  const command = await shownCommand(dialog(page));
  await button(dialog(page), "Save").click();
  await expect(page.getByText("Keys that begin with <a> & b/")).toBeVisible();
  await store.run(command);

  await store.s3("PUT", "photos", "<a> & b/cat");
  const workers = page.getByRole("table", { name: "Workers" });
  await expect(workers).toContainText(/Failing.*500.*1 change/);
  await choose(button(page, "Actions for uploads:webhook of photos"), "Skip changes");
  await button(dialog(page), "Skip").click();
  await expect(workers.locator("[data-title=Skipped]")).toHaveText("1");

  await button(page, "Delete rule 1").click();
  await button(dialog(page), "Delete rule").click();
  await expect(page.getByText("No rules")).toBeVisible();
});

fullTest("verify finds a difference, and a resync removes it", async ({ page, startStore }) => {
  const store = await startStore({ env: hook.env });
  await createBucket(store, "photos");
  await store.s3("PUT", "photos", "cat", { body: "meow" });
  await signIn(page, `${store.first.consoleURL}#/buckets/photos/replication`);
  await replicate(page, store);
  await expect(page.getByText("In sync")).toBeVisible();
  await store.s3("PUT", "copy", "stray");
  await verify(page, "stray");

  await choose(button(page, "Actions for offsite"), "Resync");
  await dialog(page).getByLabel("Also delete").check();
  await dialog(page).getByLabel("Type offsite to confirm").fill("offsite");
  const resync = await shownCommand(dialog(page));
  await button(dialog(page), "Resync").click();
  await expect.poll(() => keysOf(store, "copy")).toEqual(["cat"]);
  await verify(page, "No differences");
  await store.run(resync);

  await choose(button(page, "Actions for offsite"), "Edit credentials and limit");
  await dialog(page).getByLabel("Bandwidth limit").fill("2 MiB");
  await store.run(await shownCommand(dialog(page)));
  await button(dialog(page), "Save").click();
  await expect(page.getByText("2.0 MiB/s")).toBeVisible();

  await page.getByRole("button", { name: "Remove the rule" }).click();
  await button(dialog(page), "Remove rule").click();
  await expect(page.getByText("This bucket is not replicated")).toBeVisible();
});

fullTest("a bucket shows its role in a pair, and the command that switches it", async ({ page, startStore }) => {
  const [a, b] = await Promise.all([startStore({ env: hook.env }), startStore({ env: hook.env })]);
  await createBucket(a, "photos");
  const keys = { access_key: root.accessKey, secret_key: root.secretKey };
  const peer = ({ first }: Store) => ({ bucket: "photos", endpoint: first.s3URL, remote_bucket: "photos", ...keys });
  await b.admin("replicate/standby", peer(a));
  await a.admin("replicate/primary", { ...peer(b), enable_versioning: true });
  await signIn(page, `${a.first.consoleURL}#/buckets/photos/replication`);
  await expect(page.getByText("This bucket is the primary")).toBeVisible();
  await expect(page.getByText("In sync")).toBeVisible();

  const command = "minikv replicate switch photos";
  await button(page, "Failover commands").click();
  await expect(dialog(page)).toContainText(command);
  await page.keyboard.press("Escape");
  await a.run(command);
  await expect(page.getByText("This bucket is the standby")).toBeVisible();
  await expect(button(page, "Verify")).toBeHidden();
  await button(page, "Failover commands").click();
  await expect(dialog(page)).toContainText(/promote photos(?! --consistent)/);
  await expect(dialog(page)).toContainText("minikv replicate promote photos --consistent=false");
  await page.keyboard.press("Escape");
  await page.getByRole("link", { name: "Deliveries" }).click();
  await expect(page.getByRole("table", { name: "Workers" })).toContainText("Standby");
});
