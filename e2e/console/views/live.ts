import type { Page } from "@playwright/test";
import type { Store } from "../harness/store";
import { expect } from "../harness/test";
import type { Views } from "./view";

async function seed(store: Store): Promise<void> {
  const deny = { Effect: "Deny", Principal: "*", Action: "s3:DeleteObject", Resource: "arn:aws:s3:::ingest/raw/*" };
  const body = JSON.stringify({ Version: "2012-10-17", Statement: [{ Sid: "KeepRawData", ...deny }] });
  await store.s3("PUT", "ingest");
  await store.s3("PUT", "ingest", "", { query: "policy", body });
}

/** Makes a mix of requests, some of which fail. */
async function traffic(store: Store): Promise<void> {
  const key = `raw/2026/sensor-${Math.floor(Math.random() * 90) + 10}.parquet`;
  await store.s3("PUT", "ingest", key, { body: "x".repeat(180_000) });
  await store.s3("GET", "ingest", key);
  await store.s3("GET", "ingest", "", { query: "list-type=2" });
  await store.s3Request("DELETE", "ingest", key);
  await store.s3Request("GET", "ingest", "raw/2026/_SUCCESS");
  await fetch(`${store.nodes.at(-1)?.s3URL}/ingest/${key}`);
}

async function trace(page: Page, store: Store): Promise<void> {
  await traffic(store);
  await traffic(store);
  await expect(page.getByRole("button", { name: "ListObjectsV2" }).nth(1)).toBeVisible();
  await page.getByRole("button", { name: "Pause" }).click();
}

/** Pauses the page in a second that had traffic. */
async function top(page: Page, store: Store): Promise<void> {
  const busy = page.getByRole("cell", { name: "DeleteObject" });
  for (let shown = 0; shown < 8; shown += await busy.count()) await traffic(store);
  await page.getByRole("button", { name: "Pause" }).click();
}

const failing = (name: string, status: number, code: string, message: string) => (page: Page) =>
  page.route(`**/api/${name}`, (route) => route.fulfill({ status, json: { code, message } }));

export const live: Views = {
  seed,
  views: [
    { name: "requests", route: "#/requests", shows: /^Live$/, open: trace },
    {
      name: "request",
      route: "#/requests?show=errors",
      shows: "KeepRawData",
      before: (_, store) => traffic(store),
      open: (page) => page.getByRole("button", { name: "DeleteObject" }).first().click(),
      extra: true,
    },
    { name: "requests-no-match", route: "#/requests?bucket=nothing", shows: "Nothing matches", extra: true },
    {
      name: "requests-error",
      route: "#/requests",
      shows: "Disconnected",
      before: failing("trace", 503, "SlowDown", "This node already serves 16 live streams."),
      extra: true,
    },
    { name: "top", route: "#/requests?tab=top", shows: "By operation", open: top },
    { name: "log", route: "#/log", shows: /^ready$/ },
    {
      name: "log-level",
      route: "#/log",
      shows: "The level is info until",
      before: (_, store) => store.admin("log/level", { level: "info", seconds: 30 }),
      open: (page) => page.getByRole("button", { name: "Change level" }).click(),
      extra: true,
    },
    {
      name: "log-denied",
      route: "#/log",
      shows: "You do not have permission",
      before: failing("log", 403, "AccessDenied", "This request requires a policy that allows admin:ConsoleLog."),
      extra: true,
    },
  ],
};
