// Soft delete, disks and pools, notifications and replication.
import type { Page } from "@playwright/test";
import { allow, button, choose, createBucket, dialog, rowAction, userWith } from "../harness/objects";
import { root, type Store } from "../harness/store";
import { expect } from "../harness/test";
import type { View, Views } from "./view";

const named = (page: Page, name: string) => page.getByRole("button", { name }).first();

/** Opens a dialog with a button or an item of its menu, and waits for a text in it. */
const opens = (label: string, item: string, shows: string) => async (page: Page) => {
  await (item ? choose(named(page, label), item) : named(page, label).click());
  await expect(dialog(page)).toContainText(shows);
};

/** Changes the first row of an operation's response, for a state that takes long to produce. */
const patched = (operation: string, list: string, change: object) => (page: Page) =>
  page.route(`**/api/${operation}`, async (route) => {
    const json = await (await route.fetch()).json();
    Object.assign(json[list][0], change);
    await route.fulfill({ json });
  });

const bucket = "contracts";

async function seed(store: Store): Promise<void> {
  const keys = [
    "2026/acme.pdf",
    "2026/globex.pdf",
    "index.csv",
    "price-list.xlsx",
    "template.docx",
    `minutes-${"of-the-meeting-".repeat(19)}.txt`,
  ];
  for (const name of [bucket, "old-exports"]) await createBucket(store, name);
  for (const key of keys) await store.s3("PUT", bucket, key, { body: key.repeat(900) });
  await store.admin("snapshot/add", { bucket, name: "before-import" });
  await store.s3("PUT", bucket, "index.csv", { body: "customer,signed\nAcme,2026-03-02\nGlobex,2026-07-19" });
  const as = await userWith(store, "nightly-import", allow(["s3:*"]));
  for (const key of keys.slice(1)) await store.s3("DELETE", bucket, key, { as });
  await store.s3("PUT", bucket, "import.log", { body: "imported" });
  await store.admin("undo/restore", { bucket, prefix: "template.docx", undelete: true });
  await store.s3("DELETE", "old-exports");
  await store.admin("storage/set", { bucket, compress: "on" });
  await store.admin("pool/add", { code: "2+1", yes: true });
  await store.s3("PUT", bucket, "", {
    query: "notification",
    body: `<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::uploads:webhook</Queue>
      <Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>`,
  });
  await store.admin("replicate/add", {
    bucket,
    name: "offsite",
    endpoint: store.first.s3URL,
    remote_bucket: "contracts-copy",
    access_key: root.accessKey,
    secret_key: root.secretKey,
  });
}

const at = (rest: string) => `#/buckets/${bucket}${rest}`;
const [history, snapshot] = [
  { route: at("/history"), shows: "Restore jobs" },
  { route: at("?at=before-import"), shows: "price-list.xlsx" },
];
const disks = { route: "#/disks", shows: "Usable space" };
const notifications = { route: at("/notifications"), shows: "uploads:webhook" };
const replication = { route: at("/replication"), shows: "Existing objects" };

const views: View[] = [
  { name: "history", ...history },
  { name: "history-period", ...history, open: opens("Edit period", "", "store's default") },
  {
    name: "history-moment",
    ...history,
    before: patched("undo/status", "buckets", { oldest_ms: Date.now() - 86_400_000 }),
    open: opens("Choose a moment", "", "before-import"),
  },
  { name: "history-job", ...history, open: opens("Actions for restore job", "Details", "Finished") },
  { name: "objects-soft-deleted", route: at("?kept=1"), shows: "price-list.xlsx" },
  { name: "history-empty", route: at("/history?prefix=2025/"), shows: "No recent deletions" },
  {
    name: "history-incomplete",
    ...history,
    before: (page) =>
      page.route("**/api/undo/changes", async (route) => {
        const json = await (await route.fetch()).json();
        json.groups.at(-1).partial = true;
        await route.fulfill({ json: { ...json, hidden: true, next: "0" } });
      }),
  },
  { name: "history-revert", ...history, open: opens("Revert", "", "Preview:") },
  { name: "object-soft-deleted", route: at("?deleted=1&key=index.csv"), shows: "Globex" },
  { name: "object-as-of", route: at("?at=before-import&key=template.docx"), shows: "Preview" },
  { name: "undelete-preview", route: at("?kept=1"), shows: "index.csv", open: opens("Undelete all", "", "Preview:") },
  {
    name: "objects-undo",
    route: at(""),
    shows: "import.log",
    open: async (page) => {
      await rowAction(page, "import.log", "Rename");
      await page.getByLabel("New name").fill("first-import.log");
      await button(dialog(page), "Rename").click();
      await button(page, "Undo").focus();
    },
  },
  { name: "objects-as-of", ...snapshot },
  { name: "restore-preview", ...snapshot, open: opens("Restore this bucket", "", "Preview:") },
  { name: "buckets-deleted", route: "#/buckets?filter=o", shows: "old-exports" },
  { name: "disks", ...disks },
  {
    name: "disks-missing",
    ...disks,
    before: patched("disk/list", "disks", {
      health: "missing",
      advice: "disk 1 (/mnt/disk1) is missing: the directory is empty. Mount it again, or replace it",
    }),
  },
  { name: "disk-replace", ...disks, open: opens("Actions for disk 1", "Replace", "Directory") },
  { name: "pool-add", ...disks, open: opens("Add pool", "", "Code") },
  { name: "storage-edit", ...disks, open: opens("Actions for the storage of contracts", "Edit", "2+1") },
  { name: "storage-savings", route: at("/settings"), shows: "compressed", open: opens("Savings", "", "On all disks") },
  { name: "notifications", ...notifications },
  { name: "notification-rule", ...notifications, open: opens("Add rule", "", "uploads (webhook)") },
  { name: "replication", ...replication },
  { name: "replication-add", ...replication, open: opens("Add replication", "", "More options") },
  {
    name: "replication-degraded",
    ...replication,
    before: patched("replicate/status", "replications", {
      state: "degraded",
      parked: 2,
      lost: 14,
      parked_keys: [{ key: "2026/acme.pdf", error: "403 AccessDenied: Access Denied", since_ms: Date.now() }],
    }),
  },
  {
    name: "replication-diverged",
    ...replication,
    before: patched("replicate/status", "replications", {
      pair: { bucket, role: "diverged", term: 2, since_ms: Date.now() },
    }),
  },
  {
    name: "deliveries",
    route: "#/deliveries",
    shows: "Failing",
    before: patched("worker/list", "workers", {
      error: "the webhook responded with 503 Service Unavailable",
      lag_changes: 1204,
      lag_seconds: 380,
    }),
  },
];

export const protection: Views = { seed, views: views.map((view) => ({ ...view, extra: view.name !== "disks" })) };
