// The upload tray: existing keys, pauses, and the ways in which an upload can fail.
import { mkdirSync, readFileSync } from "node:fs";
import path from "node:path";
import type { Page } from "@playwright/test";
import { drop, MiB, sha256Of, writeSample } from "./harness/files";
import { button, choose, keysOf, objectsRoute, tray } from "./harness/objects";
import type { Store } from "./harness/store";
import { expect, fullTest, signIn, test } from "./harness/test";

/** Creates a bucket and local files of these sizes, opens the bucket, and returns the files' paths. */
async function prepare(page: Page, store: Store, bucket: string, sizes: Record<string, number>): Promise<string[]> {
  await store.s3("PUT", bucket);
  for (const [name, size] of Object.entries(sizes)) writeSample(path.join(store.dir, bucket, name), size);
  await signIn(page, store.first.consoleURL + objectsRoute(bucket));
  await expect(page.getByText("This bucket is empty")).toBeVisible();
  return Object.keys(sizes).map((name) => path.join(store.dir, bucket, name));
}

fullTest("a folder keeps its files and empty folders, and existing keys are asked about", async ({ page, store }) => {
  // A directory reader returns 100 entries at a time.
  const names = Array.from({ length: 105 }, (_, i) => `tree/${i}.txt`);
  const [first = ""] = await prepare(page, store, "existing", Object.fromEntries(names.map((name) => [name, 5])));
  const tree = path.dirname(first);
  mkdirSync(path.join(tree, "empty"));
  await store.s3("PUT", "existing", "tree/0.txt", { body: "old" });
  await drop(page, [tree]);
  await button(page, "Skip existing").click();
  await expect(tray(page)).toContainText(/Uploaded 105 of 106 files.*1 skipped/);
  expect(await keysOf(store, "existing")).toEqual([...names, "tree/empty/"].sort());
  expect(await store.s3("GET", "existing", "tree/0.txt")).toBe("old");

  await page.goto(store.first.consoleURL + objectsRoute("existing", { prefix: "tree/" }));
  const chooser = page.waitForEvent("filechooser");
  await choose(button(page, "Upload"), "Upload files");
  await (await chooser).setFiles(first);
  await button(page, "Replace existing").click();
  await expect(tray(page)).toContainText("Uploaded 1 file");
  const stored = await store.s3Request("GET", "existing", "tree/0.txt");
  expect(stored.headers.get("Content-Type")).toBe("text/plain");
  expect(await sha256Of(stored)).toBe(writeSample(first, 5));
});

fullTest("uploads last across pages, and can be paused and canceled", async ({ page, context, store }) => {
  const files = await prepare(page, store, "pausing", {
    "kept.bin": 17 * MiB,
    "dropped.bin": 17 * MiB,
    "small.txt": 1,
  });
  await page.route(/partNumber=1/, () => {});
  await drop(page, files.slice(0, 2));
  await expect(tray(page)).toContainText("18.0 MiB of 34.0 MiB");
  await expect(tray(page)).toContainText("9.0 MiB of 17.0 MiB · Uploading");
  await button(page, "Pause all").click();
  await page.getByRole("navigation", { name: "Breadcrumb" }).getByRole("link", { name: "Buckets" }).click();
  await button(page, "Cancel dropped.bin").click();

  // Another tab does not take these uploads for interrupted ones.
  const other = await context.newPage();
  await other.goto(store.first.consoleURL + objectsRoute("pausing"));
  await expect(other.getByText("This bucket is empty")).toBeVisible();
  await drop(other, files.slice(2));
  await expect(tray(other)).toContainText("Uploaded 1 file");
  await expect(tray(other)).not.toContainText("interrupted");
  await other.close();

  await page.unroute(/partNumber=1/);
  await button(page, "Resume all").click();
  await expect(tray(page)).toContainText(/Uploaded 1 of 2 files.*1 canceled/);
  expect(await keysOf(store, "pausing")).toEqual(["kept.bin", "small.txt"]);
  await expect.poll(() => store.s3("GET", "pausing", "", { query: "uploads" })).not.toContain("<Upload>");
});

test("a quota fails, a 503 and a lost response are retried, and a 413 names the proxy", async ({ page, store }) => {
  const files = await prepare(page, store, "failing", { "busy.txt": 100, "large.txt": 100, "lost.txt": 100 });
  await store.admin("usage/PutQuota", { BucketName: "failing", Bytes: 10 });
  await drop(page, files);
  await expect(tray(page)).toContainText(/Uploaded 0 of 3 files.*failing has no room/);

  await store.admin("usage/PutQuota", { BucketName: "failing", Bytes: MiB });
  const once = new Set(["busy.txt", "large.txt", "lost.txt"]);
  await page.route(/x-key=/, async (route) => {
    const key = new URL(route.request().url()).searchParams.get("x-key") ?? "";
    if (route.request().method() !== "PUT" || !once.delete(key)) return route.continue();
    if (key !== "lost.txt") return route.fulfill({ status: key === "busy.txt" ? 503 : 413 });
    const headers = { "x-amz-checksum-crc32": route.request().headers()["x-amz-checksum-crc32"] ?? "" };
    await store.s3("PUT", "failing", key, { headers, body: readFileSync(path.join(store.dir, "failing", key)) });
    return route.abort("connectionreset");
  });
  await button(page, "Retry failed").click();
  await expect(tray(page)).toContainText(/Uploaded 2 of 3 files.*client_max_body_size/);
  await button(page, "Retry failed").click();
  await expect(tray(page)).toContainText("Uploaded 3 files");
});

fullTest("replacing the files of one upload does not replace those of another", async ({ page, store }) => {
  const files = await prepare(page, store, "two-drops", { "a.txt": 1, "b.txt": 1 });
  for (const key of ["a.txt", "b.txt"]) await store.s3("PUT", "two-drops", key, { body: "old" });
  await drop(page, files.slice(0, 1));
  await expect(tray(page).getByText(/Already exists/)).toHaveCount(1);
  await drop(page, files.slice(1));
  await expect(tray(page).getByText(/Already exists/)).toHaveCount(2);
  await button(page, "Replace existing").click();
  await expect(tray(page).getByRole("alert")).toContainText("two-drops/b.txt");
  await button(page, "Skip existing").click();
  await expect(tray(page)).toContainText(/Uploaded 1 of 2 files.*1 skipped/);
  expect(await store.s3("GET", "two-drops", "b.txt")).toBe("old");
});
