// The pages tell an operator what has happened, and why.
import { randomBytes } from "node:crypto";
import { globSync, mkdirSync, readFileSync, statfsSync, writeFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { button, choose, dialog, drawer, putAll } from "./harness/objects";
import { addUser, expect, fullTest, signIn, test } from "./harness/test";
import { Webhook } from "./harness/webhook";

const submit = (page: Page) => dialog(page).locator("[type=submit]").click();
const table = (page: Page, name: string) => page.getByRole("table", { name, exact: true });

fullTest("a dead node that is removed stops voting, and a weight needs a unit", async ({ page, startStore }) => {
  const store = await startStore({ nodes: 3, args: ["--shards", "16"] });
  await signIn(page, `${store.first.consoleURL}#/nodes`);
  await choose(button(page, "Actions for node-2"), "Set weight");
  await dialog(page).getByLabel("Weight").fill("2");
  await submit(page);
  await expect(dialog(page)).toContainText("no unit");
  await button(dialog(page), "Cancel").click();

  await store.run("minikv raft transfer node-1 || minikv raft list | grep 'node-1.*leader'");
  await store.nodes[2]?.kill();
  await expect(table(page, "Nodes")).toContainText("Down");
  await choose(button(page, "Actions for node-3"), "Remove");
  await dialog(page).getByLabel("Remove it even if it holds data").check();
  await dialog(page).getByLabel("Type node-3 to confirm").fill("node-3");
  await submit(page);
  await expect(page.locator(".toast")).toHaveText(/Removed node-3\.$/);
  await expect(table(page, "Coordinators").locator("tbody tr")).toHaveCount(2);
  await expect(page.getByText("minikv node replace node-3")).toBeHidden();
});

test("a verification says that it has repaired an object from the backup", async ({ page, startStore }) => {
  const [repository, passphrase] = [test.info().outputPath("repository"), test.info().outputPath("passphrase")];
  mkdirSync(repository, { recursive: true });
  writeFileSync(passphrase, "a passphrase for the console's tests");
  const store = await startStore({ env: { MINIKV_BACKUP_TO: repository, MINIKV_BACKUP_PASSWORD_FILE: passphrase } });
  const body = randomBytes(1 << 20);
  await store.s3("PUT", "shop");
  await store.s3("PUT", "shop", "a", { body });
  await store.run("minikv repo init && minikv repo backup");
  for (const name of globSync(`${store.first.dir}/volume-*/*.large.seg`)) {
    const content = readFileSync(name);
    const at = content.indexOf(body.subarray(100_000, 100_032));
    if (at >= 0) writeFileSync(name, content.fill(0, at, at + 32), { flag: "r+" });
  }
  await signIn(page, `${store.first.consoleURL}#/maintenance`);
  await button(page, "Start verification").click();
  await dialog(page).getByLabel("Read every replica").check();
  await submit(page);
  await expect(drawer(page)).toContainText(/StateRepaired.*The replica of blob \w+ on volume 1 was damaged/s);
  await expect(drawer(page)).not.toContainText("lost");
  expect(Buffer.from(await (await store.s3Request("GET", "shop", "a")).arrayBuffer()).equals(body)).toBe(true);
});

fullTest("a slow verification shows how much it has read", async ({ page, store }) => {
  await store.s3("PUT", "shop");
  await store.s3("PUT", "shop", "a", { body: randomBytes(100 << 20) });
  await signIn(page, `${store.first.consoleURL}#/maintenance`);
  await button(page, "Start verification").click();
  await dialog(page).getByLabel("Read every replica").check();
  await dialog(page).getByLabel("Read at most").fill("4 MiB");
  await submit(page);
  await expect(drawer(page)).toContainText(/Running.*Data read[1-6]\d\.\d MiB/s);
});

fullTest("one disk is as full as its file system", async ({ page, store }) => {
  await signIn(page, `${store.first.consoleURL}#/disks`);
  const { blocks, bfree, bavail } = statfsSync(store.dir);
  const shown = Number.parseInt((await page.getByText(/% full/).textContent()) ?? "", 10);
  expect(Math.abs(shown - (100 * (blocks - bfree)) / (blocks - bfree + bavail))).toBeLessThan(3);
});

test("Requests names a refused key and an expired link, and filters by what it shows", async ({ page, store }) => {
  await store.s3("PUT", "photos");
  const as = await addUser(store, "alice", [{ Effect: "Allow", Action: "s3:GetObject", Resource: "*" }]);
  await store.s3Request("PUT", "photos", "denied", { as });
  await store.s3Request("GET", "photos", "a", { as: { accessKey: "RETIREDKEY", secretKey: "whatever" } });
  const link = (await store.run("minikv presign photos/linked --expires 1s")).trim();
  await expect.poll(async () => (await fetch(link)).status).toBe(403);
  await signIn(page, `${store.first.consoleURL}#/requests`);
  const requests = table(page, "Requests");
  await expect(requests).toContainText("Refused key RETIREDKEY");
  await expect(requests).toContainText("Request has expired");

  const id = (await store.s3Request("GET", "photos", "missing", { as })).headers.get("x-amz-request-id") ?? "";
  await page.getByLabel("Caller").fill("user/alice");
  await expect(requests.locator("tbody tr")).toHaveCount(2);
  await page.getByLabel("Status, error or request ID").fill(id);
  await expect(requests.locator("tbody tr")).toHaveText([/photos\/missing/]);

  await page.goto(`${store.first.consoleURL}#/log?requests=1&filter=status%3D403`);
  await expect(page.locator(".log")).toContainText("denied");
});

fullTest("monitoring is no change in the audit log", async ({ page, startStore }) => {
  const store = await startStore({ args: ["--audit.bucket", "audit-log", "--access-logs.interval", "1s"] });
  await store.s3("PUT", "audit-log");
  for (const poll of ["info", "datausageinfo"]) await store.s3("GET", "minio", `admin/v3/${poll}`);
  await store.s3("PUT", "audited");
  await signIn(page, `${store.first.consoleURL}#/audit`);
  await expect(async () => {
    await button(page, "Reload").click();
    await expect(table(page, "Audit records")).toContainText("audited", { timeout: 1000 });
  }).toPass();
  await expect(table(page, "Audit records")).not.toContainText("Info");
});

fullTest("Deliveries shows the last one, the key to skip, and a deleted bucket", async ({ page, startStore }) => {
  const hook = await Webhook.start();
  const store = await startStore({ env: hook.env });
  await store.s3("PUT", "photos");
  const rule = "<Queue>arn:minio:sqs::uploads:webhook</Queue><Event>s3:ObjectCreated:*</Event>";
  const body = `<NotificationConfiguration><QueueConfiguration>${rule}</QueueConfiguration></NotificationConfiguration>`;
  await store.s3("PUT", "photos", "", { query: "notification", body });
  await signIn(page, `${store.first.consoleURL}#/deliveries`);
  const workers = table(page, "Workers");
  await expect(workers).toContainText("None recorded");
  await putAll(store, "photos", ["sent"]);
  await expect(workers.locator("time")).toBeVisible();

  hook.status = 500;
  await putAll(store, "photos", ["stuck"]);
  await expect(workers).toContainText(/Failing.*Up to 1 change/);
  await choose(button(page, "Actions for uploads:webhook of photos"), "Skip changes");
  await expect(dialog(page)).toContainText("That of stuck");
  await button(dialog(page), "Cancel").click();

  await store.run("minikv rb --force photos");
  await expect(workers).toContainText("photos Deleted");
  await expect(workers.getByRole("link")).toHaveCount(0);
  hook.stop();
});
