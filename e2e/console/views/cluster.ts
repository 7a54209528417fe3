import type { Page } from "@playwright/test";
import type { Store } from "../harness/store";
import { expect } from "../harness/test";
import type { Views } from "./view";

const click = (name: string) => (page: Page) => page.getByRole("button", { name }).first().click();

async function seed(store: Store): Promise<void> {
  await store.admin("job/start", { operation: "verify", request: { deep: true } });
  await store.admin("job/start", { operation: "compact" });
  await store.s3Request("DELETE", "backups", "postgres/orders-2026-11-10.dump.zst", {
    as: { accessKey: "stranger", secretKey: "unknown" },
  });
}

/** Makes a change, and waits until the audit bucket has its record. */
async function auditedChange(store: Store): Promise<void> {
  const keys = async () => (await store.s3("GET", "audit-log")).match(/(?<=<Key>)[^<]+/g) ?? [];
  const seen = new Set(await keys());
  await store.s3("PUT", "website", "robots.txt", { body: "User-agent: *" });
  const delivered = async () =>
    Promise.all((await keys()).filter((key) => !seen.has(key)).map((key) => store.s3("GET", "audit-log", key)));
  await expect.poll(async () => (await delivered()).join()).toContain("robots.txt");
}

export const cluster: Views = {
  seed,
  views: [
    { name: "overview", route: "#/", shows: "Largest buckets" },
    { name: "nodes", route: "#/nodes", shows: "Follower" },
    { name: "node-add", route: "#/nodes", shows: "Follower", open: click("Add node"), extra: true },
    { name: "rebalance", route: "#/rebalance", shows: "Balance of the volumes" },
    { name: "maintenance", route: "#/maintenance", shows: "Objects checked" },
    {
      name: "job",
      route: "#/maintenance",
      shows: "Objects checked",
      open: (page) => page.getByRole("link", { name: "Verification" }).click(),
      extra: true,
    },
    { name: "metrics", route: "#/metrics", shows: "Cores in use" },
    { name: "settings", route: "#/settings", shows: "audit.bucket" },
    { name: "audit", route: "#/audit", shows: "PutObject", before: (_, store) => auditedChange(store) },
    {
      name: "nodes-denied",
      route: "#/nodes",
      shows: "You do not have permission",
      before: (page) =>
        page.route("**/api/status", (route) =>
          route.fulfill({
            status: 403,
            json: { code: "AccessDenied", message: "You need the permission admin:ServerInfo." },
          }),
        ),
    },
    // This view is the last, because it stops a node.
    {
      name: "overview-degraded",
      route: "#/",
      shows: "What to do",
      before: async (_, store) => store.nodes[2]?.kill(),
      extra: true,
    },
  ],
};
