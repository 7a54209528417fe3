// An action does what its dialog showed, and its Undo covers all that it did.
import { randomBytes } from "node:crypto";
import type { Page } from "@playwright/test";
import { drop, MiB, sha256Of, writeSample } from "./harness/files";
import {
  button,
  choose,
  dialog,
  grid,
  keysOf,
  objectsRoute,
  putAll,
  restore,
  row,
  rowAction,
  toast,
  tray,
  valuesOf,
} from "./harness/objects";
import type { Store } from "./harness/store";
import { expect, fullTest, signIn, test } from "./harness/test";
import { Webhook } from "./harness/webhook";

async function open(page: Page, store: Store, keys: string[], route = objectsRoute("photos")): Promise<void> {
  await store.s3("PUT", "photos");
  await putAll(store, "photos", keys);
  await signIn(page, store.first.consoleURL + route);
}

const submit = (page: Page) => dialog(page).locator("[type=submit]").click();

fullTest("Undo of a rename covers the request whose response was lost", async ({ page, store }) => {
  const keys = ["old/1", "old/2", "old/3"];
  await open(page, store, keys);
  for (const [key, arrives] of Object.entries({ "2": true, "3": false })) {
    await page.route(new RegExp(`new(/|%2F)${key}.*renameObject`), async (route) => {
      if (arrives) await route.fetch();
      await route.abort();
    });
  }
  await rowAction(page, "old/", "Rename");
  await dialog(page).getByLabel("New name").fill("new");
  await submit(page);
  await expect(button(dialog(page), "Undo")).toBeVisible();
  expect(await keysOf(store, "photos")).toEqual(["new/1", "new/2", "old/3"]);
  await button(dialog(page), "Undo").click();
  await expect(toast(page, "Restored 2 objects")).toBeVisible();
  expect(await keysOf(store, "photos")).toEqual(keys);
});

fullTest("a rename says that two folders become one", async ({ page, store }) => {
  await open(page, store, ["a/1", "b/2"]);
  await rowAction(page, "a/", "Rename");
  await dialog(page).getByLabel("New name").fill("b");
  await expect(dialog(page)).toContainText("The two folders become one");
  await dialog(page).getByLabel("New name").fill("c");
  await expect(dialog(page)).not.toContainText("The two folders become one");
});

fullTest("Select all in a sorted folder and in a search selects every match", async ({ page, store }) => {
  const keys = Array.from({ length: 2100 }, (_, i) => `day${1000 + i}`);
  await open(page, store, [...keys, "sub/day", "other"], objectsRoute("photos", { sort: "newest" }));
  await expect(page.getByText(/showing the 1,000 newest/)).toBeVisible();
  await grid(page).getByLabel("Select all").check();
  await expect(page.getByText("2,101 selected")).toBeVisible();

  await page.goto(store.first.consoleURL + objectsRoute("photos", { search: "1", name: "day" }));
  await expect(page.getByText(/matches/)).toBeVisible();
  await grid(page).getByLabel("Select all").check();
  await expect(page.getByText("2,101 selected")).toBeVisible();
  await button(page, "Delete").click();
  await expect(dialog(page)).toContainText("You can undo this");
  await submit(page);
  await expect.poll(() => keysOf(store, "photos"), { timeout: 30_000 }).toEqual(["other"]);
});

fullTest("the move of a search result shows the key that it gets", async ({ page, store }) => {
  await open(page, store, ["deep/er/cat"], objectsRoute("photos", { search: "1", name: "cat" }));
  await grid(page).getByLabel("Select all").check();
  await button(page, "Move").click();
  await dialog(page).getByLabel("To folder").fill("archive");
  await expect(dialog(page)).toContainText("Gives photos/archive/deep/er/cat");
  await submit(page);
  await expect.poll(() => keysOf(store, "photos")).toEqual(["archive/deep/er/cat"]);
});

fullTest("a restore does not delete what its preview did not show", async ({ page, store }) => {
  await open(page, store, ["kept"], "#/buckets");
  await store.run("minikv snapshot add photos first");
  await putAll(store, "photos", ["seen"]);
  await page.goto(`${store.first.consoleURL}#/buckets/photos/history`);
  await choose(button(page, "Actions for first"), "Restore");
  await expect(dialog(page)).toContainText("Preview: 1 deleted");
  await putAll(store, "photos", ["unseen"]);
  await submit(page);
  await expect(dialog(page)).toContainText("objects have changed since the preview");
  expect(await keysOf(store, "photos")).toEqual(["kept", "seen", "unseen"]);
  await restore(page, "Restore", "2 deleted");
});

fullTest("a deleted bucket returns with what it held, not with earlier deletions", async ({ page, store }) => {
  await open(page, store, ["early", "late"], "#/buckets");
  await store.s3("DELETE", "photos", "early");
  const apart = Date.now() + 11_000; // Deletions within ten seconds count as one.
  await expect.poll(Date.now, { timeout: 20_000 }).toBeGreaterThan(apart);
  await store.s3("DELETE", "photos", "late");
  await store.s3("DELETE", "photos");
  await page.reload();
  await choose(button(page, "Actions for the deleted bucket photos"), "Restore");
  await expect(dialog(page)).toContainText("1 object that was deleted earlier stays deleted");
  await restore(page, "Restore", "1 undeleted");
  expect(await keysOf(store, "photos")).toEqual(["late"]);
});

fullTest("an upload in which one file fails has Undo", async ({ page, store }) => {
  await open(page, store, ["good", "bad"]);
  await expect(row(page, "bad")).toBeVisible();
  for (const name of ["good", "bad"]) writeSample(`${store.dir}/${name}`, 10);
  await drop(page, [`${store.dir}/good`, `${store.dir}/bad`]);
  await expect(tray(page)).toContainText(/2 (files|objects)/);
  await page.route(/photos\/bad/, (route) => route.fulfill({ status: 400 }));
  await button(page, "Replace existing").click();
  await button(page.locator(".toast"), "Undo").click();
  await expect.poll(() => store.s3("GET", "photos", "good")).toBe("text of good");
});

fullTest("editing or deleting a notification rule counts the changes that wait", async ({ page, startStore }) => {
  const hook = await Webhook.start();
  const store = await startStore({ env: hook.env });
  await open(page, store, [], "#/buckets/photos/notifications");
  await button(page, "Add rule").click();
  await expect(dialog(page).getByRole("combobox", { name: "Target" })).toContainText("uploads");
  await submit(page);
  await expect(page.getByText("Up to date")).toBeVisible();
  await hook.stop();
  await putAll(store, "photos", ["a", "b"]);
  await expect(page.getByText(/2 changes/)).toBeVisible();
  for (const action of ["Edit rule 1", "Delete rule 1"]) {
    await button(page, action).click();
    await expect(dialog(page)).toContainText("2 changes wait for this target");
    await button(dialog(page), "Cancel").click();
  }
});

test("reverting a rename leaves only the old name", async ({ page, store }) => {
  await open(page, store, ["old/1", "old/22", "other"]);
  await rowAction(page, "old/", "Rename");
  await dialog(page).getByLabel("New name").fill("new");
  await submit(page);
  await expect(row(page, "new/")).toBeVisible();
  await expect(dialog(page)).toBeHidden();
  await putAll(store, "photos", ["later"]);
  await page.goto(`${store.first.consoleURL}#/buckets/photos/history`);
  await button(page, "Revert").click();
  await expect(dialog(page).getByLabel("Also delete the 2 objects")).toBeChecked();
  await restore(page, "Revert", "2 undeleted, 2 deleted");
  expect(await keysOf(store, "photos")).toEqual(["later", "old/1", "old/22", "other"]);
});

fullTest("a revert keeps new objects that only have the size of the deleted ones", async ({ page, store }) => {
  await open(page, store, ["k1", "k2"]);
  await store.s3("DELETE", "photos", "k1");
  for (const key of ["k3", "k4"]) await store.s3("PUT", "photos", key, { body: key });
  await store.s3("DELETE", "photos", "k2");
  await page.goto(`${store.first.consoleURL}#/buckets/photos/history`);
  await button(page, "Revert").click();
  await expect(dialog(page).getByLabel("Also delete the 2 objects")).not.toBeChecked();
  await restore(page, "Revert", "2 undeleted");
  expect(await keysOf(store, "photos")).toEqual(["k1", "k2", "k3", "k4"]);
});

fullTest("an upload beyond a quota stores nothing, and holds up no other", async ({ page, store }) => {
  await open(page, store, ["a"]);
  await store.s3("PUT", "free");
  await store.admin("usage/PutQuota", { BucketName: "photos", Bytes: 20 * MiB });
  for (const [name, size] of Object.entries({ large: 30 * MiB, small: 1 })) writeSample(`${store.dir}/${name}`, size);
  await expect(row(page, "a")).toBeVisible();
  await drop(page, [`${store.dir}/large`]);
  await expect(tray(page)).toContainText(/Uploaded 0 of 1 file.*photos has no room.*20\.0 MiB/);
  await expect.poll(() => store.s3("GET", "photos", "", { query: "uploads" })).not.toContain("<Upload>");
  await page.goto(store.first.consoleURL + objectsRoute("free"));
  await expect(page.getByText("This bucket is empty")).toBeVisible();
  await drop(page, [`${store.dir}/small`]);
  await expect(row(page, "small")).toBeVisible();
});

fullTest("an object above 5 GiB is copied to a bucket that encrypts it", async ({ page, store }) => {
  await open(page, store, [], "#/buckets");
  await store.s3("PUT", "photos", "seed", { body: randomBytes(64 * MiB) });
  const [id] = valuesOf(await store.s3("POST", "photos", "huge", { query: "uploads" }), "UploadId");
  let parts = "";
  for (let number = 1; number <= 81; number++) {
    const copy = { query: `partNumber=${number}&uploadId=${id}`, headers: { "x-amz-copy-source": "photos/seed" } };
    const [etag] = valuesOf(await store.s3("PUT", "photos", "huge", copy), "ETag");
    parts += `<Part><PartNumber>${number}</PartNumber><ETag>${etag}</ETag></Part>`;
  }
  const body = `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`;
  await store.s3("POST", "photos", "huge", { query: `uploadId=${id}`, body });
  const rule =
    "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>";
  const encryption = `<ServerSideEncryptionConfiguration><Rule>${rule}</Rule></ServerSideEncryptionConfiguration>`;
  await store.s3("PUT", "sealed");
  await store.s3("PUT", "sealed", "", { query: "encryption", body: encryption });

  await page.goto(store.first.consoleURL + objectsRoute("photos"));
  await rowAction(page, "huge", "Copy");
  await dialog(page).getByLabel("To bucket").fill("sealed");
  await submit(page);
  await expect(toast(page, "Copied 1 object")).toBeVisible({ timeout: 150_000 });
  const end = await store.s3Request("GET", "sealed", "huge", { headers: { Range: `bytes=${80 * 64 * MiB}-` } });
  expect(end.headers.get("x-amz-server-side-encryption")).toBe("AES256");
  expect(await sha256Of(end)).toBe(await sha256Of(await store.s3Request("GET", "photos", "seed")));
});
