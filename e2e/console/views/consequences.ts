// Forms that show what they affect, public data, and other states that warn.
import type { Page } from "@playwright/test";
import { choose, dialog } from "../harness/objects";
import { root, type Store } from "../harness/store";
import { expect } from "../harness/test";
import type { View, Views } from "./view";

const bucket = "drop-box";

async function seed(store: Store): Promise<void> {
  await store.s3("PUT", bucket);
  const sheet = Buffer.from("Name;Stadt;Preis\r\nJosé;Köln;1,50\r\nZoë;Zürich;12,00\r\n", "latin1");
  await store.s3("PUT", bucket, "prices.csv", { body: sheet });
  const Statement = { Effect: "Allow", Principal: "*", Action: "s3:*Object", Resource: `arn:aws:s3:::${bucket}/*` };
  await store.s3("PUT", bucket, "", { query: "policy", body: JSON.stringify({ Version: "2012-10-17", Statement }) });
  const keys = { access_key: root.accessKey, secret_key: root.secretKey };
  await store.admin("replicate/add", {
    bucket,
    name: "bf9e60fb",
    endpoint: store.first.s3URL,
    remote_bucket: "spare",
    ...keys,
  });
  await store.run(`minikv replicate wait ${bucket}`);
  await store.s3("PUT", "spare", "prices.csv", { body: "changed" });
}

/** Opens a dialog, fills in fields by their labels, and waits for a text. */
const form = (name: string, fields: Record<string, string>, shows: string) => async (page: Page) => {
  await page.getByRole("button", { name }).first().click();
  for (const [label, text] of Object.entries(fields)) await dialog(page).getByLabel(label, { exact: true }).fill(text);
  await expect(dialog(page)).toContainText(shows);
};

const sheet = { route: `#/buckets/${bucket}?key=prices.csv`, shows: "This object is public" };
const replication = { route: `#/buckets/${bucket}/replication`, shows: "Existing objects" };

const views: View[] = [
  { name: "object-public", ...sheet },
  { name: "object-encoding", ...sheet, open: form("Edit text", {}, "Save as") },
  { name: "bucket-public-write", route: `#/buckets/${bucket}/access`, shows: "upload and delete" },
  {
    name: "bucket-make-public",
    route: "#/buckets/customer-invoices/access",
    shows: "Objects can be public",
    open: form("Make public", { Folder: "2026/10" }, "10 objects"),
  },
  {
    name: "bucket-expire-all",
    route: "#/buckets/build-cache/lifecycle",
    shows: "No rules",
    open: form("Add rule", { "Delete after days": "1" }, "40 objects"),
  },
  {
    name: "bucket-access-logs",
    route: "#/buckets/website/settings",
    shows: "Access logs",
    open: form("Edit access logs", { "Target bucket": "backups" }, "Allow the delivery"),
  },
  {
    name: "policy-builder-warning",
    route: "#/policies",
    shows: "readonly",
    open: form("Create policy", { Bucket: "bakups", Folder: "uploads/*" }, "Check the spelling"),
  },
  { name: "replication-rule", ...replication, open: form("Edit the rule", {}, "Enabled") },
  {
    name: "replication-resync",
    ...replication,
    open: async (page) => {
      await choose(page.getByRole("button", { name: "Actions for" }), "Resync");
      await expect(dialog(page)).toContainText("Overwrites 1 object");
    },
  },
  {
    name: "search-objects",
    route: "#/buckets",
    shows: bucket,
    open: form("Search", { "Pages, buckets, objects, users and actions": "orders" }, "dump.zst"),
  },
];

export const consequences: Views = {
  seed,
  views: views.map((view) => ({ ...view, extra: view.name !== "bucket-expire-all" })),
};
