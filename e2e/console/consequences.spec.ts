// Forms do what the user meant, and show what they expose or delete before they save.
import type { Page } from "@playwright/test";
import { drop, writeSample } from "./harness/files";
import { button, choose, dialog, drawer, keysOf, row, rowAction, tray } from "./harness/objects";
import { root, type Store } from "./harness/store";
import { expect, fullTest, replaceText, shownCommand, signIn, test } from "./harness/test";

const impact = (page: Page) => dialog(page).getByRole("region", { name: "Effect of this change" });
const keys = ["2026/summer-private/b", "2026/summer/a"];

async function open(page: Page, store: Store, route: string): Promise<void> {
  await store.s3("PUT", "photos");
  for (const key of keys) await store.s3("PUT", "photos", key, { body: "x" });
  await signIn(page, `${store.first.consoleURL}#/${route}`);
}

async function submit(page: Page): Promise<void> {
  await dialog(page).locator("[type=submit]").click();
  await expect(dialog(page)).toBeHidden();
}

/** Checks that the form refuses to save until the user has accepted its effect, and saves. */
async function acceptAndSubmit(page: Page): Promise<void> {
  await expect(impact(page)).toBeInViewport({ ratio: 1 });
  await dialog(page).locator("[type=submit]").click();
  await expect(impact(page).getByRole("checkbox")).toBeFocused();
  await impact(page).getByRole("checkbox").check();
  await submit(page);
}

test("Make public opens one folder, however it is written", async ({ page, store }) => {
  await open(page, store, "buckets/photos/access");
  await button(page, "Make public").click();
  for (const folder of ["2026/summer", "/2026/summer/", "2026/summer/*", "s3://photos/2026/summer"]) {
    await dialog(page).getByRole("textbox").fill(folder);
    expect(await shownCommand(dialog(page))).toContain('photos/2026/summer/*"');
  }
  await expect(impact(page)).toContainText(/1 object.*2026\/summer\/a/);
  await submit(page);
  const statuses = keys.map(async (key) => (await fetch(`${store.first.s3URL}/photos/${key}`)).status);
  expect(await Promise.all(statuses)).toEqual([403, 200]);
});

test("public write access is announced before it is saved, and shown in red", async ({ page, store }) => {
  await open(page, store, "buckets/photos/access");
  await button(page, "Write a policy").click();
  const Statement = {
    Effect: "Allow",
    Principal: "*",
    Action: ["s3:PutObject", "s3:DeleteObject"],
    Resource: "arn:aws:s3:::photos/*",
  };
  await replaceText(dialog(page).locator(".cm-content"), JSON.stringify({ Version: "2012-10-17", Statement }));
  await expect(impact(page)).toContainText(/Anyone can upload and delete.*2 objects/);
  await acceptAndSubmit(page);
  await expect(page.locator(".status.bad")).toHaveText("Anyone can upload and delete");
  await expect(page.locator(".badge.bad")).toHaveText("Public write");

  await button(page, "Edit block public access").click();
  await page.getByLabel("Limit a public bucket policy").check();
  await submit(page);
  await expect(page.getByText("1 of 4 blocks")).toBeVisible();
  await expect(page.locator(".status.bad")).toBeHidden();
  await button(page, "Edit block public access").click();
  await page.getByLabel("Limit a public bucket policy").uncheck();
  await expect(impact(page)).toContainText("Anyone can upload and delete");
  await acceptAndSubmit(page);

  await button(page, "Edit access control list").click();
  await button(page, "Add grant").click();
  await page.getByLabel("Grantee 2", { exact: true }).selectOption("Everyone");
  await expect(impact(page)).toContainText("Anyone can list");
  await acceptAndSubmit(page);
});

test("a lifecycle rule shows what it deletes, and one for the whole bucket must be accepted", async ({
  page,
  store,
}) => {
  await open(page, store, "buckets/photos/lifecycle");
  await button(page, "Add rule").click();
  await page.getByLabel("Rule name").fill("all");
  await page.getByLabel(/^Delete after days$/).fill("1");
  await page.getByLabel("Keys that start with").fill("s3://photos/2026/summer/");
  await expect(impact(page)).toContainText(/1 object.*2026\/summer\/a/);
  await page.getByLabel("Keys that start with").fill("");
  await expect(impact(page)).toContainText("2 objects");
  await acceptAndSubmit(page);
});

test("the policy builder and tester read folders and S3 URIs", async ({ page, store }) => {
  await open(page, store, "policies");
  await button(page, "Create policy").first().click();
  const field = (name: string) => dialog(page).getByLabel(name, { exact: true });
  await field("Name").fill("uploads");
  for (const [bucket, folder] of [
    ["photos", "uploads/*"],
    ["photos", "/uploads"],
    ["photos", "s3://photos/uploads/"],
    ["s3://photos/uploads", ""],
  ] as const) {
    await field("Bucket").fill(bucket);
    await field("Folder").fill(folder);
    expect(await shownCommand(dialog(page))).toContain('"arn:aws:s3:::photos/uploads/*"');
  }
  await dialog(page).getByText("Test before saving").click();
  await field("Resource").fill("s3://photos/uploads/a");
  await expect(dialog(page)).toContainText("Allowed by statement");
  await field("Bucket").fill("fotos");
  await expect(dialog(page)).toContainText("You have no bucket named fotos");
  await field("Folder").fill("*.jpg");
  await expect(dialog(page)).toContainText("not wildcards");
  await field("Folder").fill("s3://photos/uploads");
  await dialog(page).locator("[type=submit]").click();
  await expect(dialog(page).getByRole("alert")).toContainText("is not in the bucket fotos");
});

test("a bucket is created, and a folder copied to it, by S3 URIs", async ({ page, store }) => {
  await open(page, store, "buckets");
  await button(page, "Create bucket").first().click();
  await dialog(page).getByLabel("Name").fill("s3://copy/");
  await submit(page);
  await page.goto(`${store.first.consoleURL}#/buckets/photos`);
  await rowAction(page, "2026/", "Copy");
  await page.getByLabel("To bucket").fill("s3://copy/old");
  await button(dialog(page), "Copy").click();
  await expect.poll(() => keysOf(store, "copy")).toEqual(keys.map((key) => `old/${key}`));
});

fullTest("access logs that are turned on are delivered", async ({ page, startStore }) => {
  const store = await startStore({ args: ["--access-logs.interval", "1s"] });
  await store.s3("PUT", "logs");
  const Statement = {
    Sid: "Kept",
    Effect: "Deny",
    Principal: "*",
    Action: "s3:DeleteObject",
    Resource: "arn:aws:s3:::logs/*",
  };
  await store.s3("PUT", "logs", "", { query: "policy", body: JSON.stringify({ Version: "2012-10-17", Statement }) });
  await open(page, store, "buckets/photos/settings");
  await button(page, "Edit access logs").click();
  await page.getByLabel("Target bucket", { exact: true }).fill("logs");
  await submit(page);
  await store.s3("GET", "photos");
  await expect.poll(async () => (await keysOf(store, "logs"))[0] ?? "").toMatch(/^photos\//);
  expect(await store.s3("GET", "logs", "", { query: "policy" })).toContain("Kept");
  await button(page, "Edit access logs").click();
  await expect(dialog(page)).toContainText("The target accepts the logs");

  await store.s3("DELETE", "logs", "", { query: "policy" });
  await page.reload();
  await expect(page.getByText("Not delivered")).toBeVisible();
  await page.getByRole("link", { name: "Overview" }).click();
  await page.getByRole("link", { name: "Settings of photos" }).click();
  await expect(button(page, "Edit access logs")).toBeVisible();
});

fullTest("a resync names what it overwrites, and a replication rule can be edited", async ({ page, startStore }) => {
  const store = await startStore({ args: ["--reach.allow", "127.0.0.1"] });
  await open(page, store, "buckets/photos/replication");
  const remote = {
    endpoint: store.first.s3URL,
    remote_bucket: "copy",
    access_key: root.accessKey,
    secret_key: root.secretKey,
  };
  await store.admin("replicate/add", { bucket: "photos", name: "bf9e60fb", ...remote });
  await expect(page.getByText("In sync")).toBeVisible();
  await expect(page.getByRole("heading", { name: /^copy at 127/ })).toBeVisible();
  await store.s3("PUT", "copy", "2026/summer/a", { body: "theirs" });
  await choose(page.getByRole("button", { name: "Actions for" }), "Resync");
  await expect(impact(page)).toContainText(/Overwrites 1 object.*2026\/summer\/a/);
  await acceptAndSubmit(page);
  await expect.poll(() => store.s3("GET", "copy", "2026/summer/a")).toBe("x");

  const rules = async () => (await store.admin<{ rules: object[] }>("replicate/list", { bucket: "photos" })).rules;
  const [before] = await rules();
  for (const enabled of [false, true]) {
    await page.getByRole("button", { name: "Edit the rule" }).click();
    await dialog(page).getByLabel("Enabled").setChecked(enabled);
    await page.getByLabel("Key prefix").fill("s3://photos/2026/");
    const command = await shownCommand(dialog(page));
    await submit(page);
    expect(await rules()).toEqual([{ ...before, enabled, prefix: "2026/" }]);
    if (!enabled) await store.run(command);
  }
});

test("an upload says what replacing loses, and its tray gives way to the details", async ({ page, store }) => {
  await open(page, store, "buckets/photos?prefix=2026/summer/");
  await store.run("minikv undo set photos off --yes");
  await expect(row(page, "a")).toBeVisible();
  writeSample(`${store.dir}/a`, 10);
  await drop(page, [`${store.dir}/a`]);
  await expect(tray(page)).toContainText("Replacing cannot be undone");
  await button(page, "Replace existing").click();
  await expect(tray(page)).toContainText("Uploaded 1 file");
  await row(page, "a").click();
  await expect(drawer(page)).toBeVisible();
  await expect(tray(page)).toBeHidden();
});

test("a policy and a bucket are deleted without a typed name, and Undo brings them back", async ({ page, store }) => {
  await store.s3("PUT", "empty");
  await signIn(page, `${store.first.consoleURL}#/buckets/empty/access`);
  await button(page, "Write a policy").click();
  await submit(page);
  const policy = async () => (await store.s3Request("GET", "empty", "", { query: "policy" })).text();
  const before = await policy();
  for (const tab of ["access", "settings"]) {
    await page.goto(`${store.first.consoleURL}#/buckets/empty/${tab}`);
    await expect(page.getByRole("heading", { name: tab === "access" ? "Bucket policy" : "Deletion" })).toBeVisible();
    await button(page, "Delete").click();
    await submit(page);
    expect(await policy()).toContain("NoSuchBucket");
    await button(page, "Undo").click();
    if (tab === "settings") {
      await expect(page.locator(".skeleton")).toHaveCount(0);
      await dialog(page).locator("[type=submit]").click();
    }
    await expect.poll(policy).toBe(before);
  }
});
