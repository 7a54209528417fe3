// The sample store has no repository, so these views supply the responses of one with a history.
import type { Page } from "@playwright/test";
import type { Views } from "./view";

const GiB = 2 ** 30;
const daysAgo = (days: number) => new Date(Date.now() - days * 86_400_000).toISOString();
const lack = "the objects of the bucket website that are still at its origin";
const list = [20, 2.2, 1.2, 0.2].map((age, i) => ({
  id: String(41 + i),
  time: daysAgo(age),
  objects: 182_400 + 913 * i,
  bytes: (410 + 3 * i) * GiB,
  locked_until: daysAgo(age - 14),
  damaged: i === 0,
  lacks: i === 3 ? [lack] : undefined,
}));
const repo = {
  repository: "https://vault.example.com/offsite/minikv",
  every_seconds: 86_400,
  read: true,
  backups: list.length,
  bytes: 446 * GiB,
  last: list[3],
  last_good: list[2],
  running: { step: "copying data", done_bytes: 260 * GiB, total_bytes: 421 * GiB, copied_bytes: 2.4 * GiB },
  problems: [{ code: "backup-incomplete", health: "degraded", message: `the backup 44 lacks ${lack}` }],
};

async function before(page: Page): Promise<void> {
  await page.route("**/api/repo/status", (route) => route.fulfill({ json: repo }));
  await page.route("**/api/repo/list", (route) => route.fulfill({ json: { backups: list } }));
}

export const backups: Views = {
  views: [
    { name: "backups", route: "#/backups", shows: `Lacks ${lack}`, before },
    { name: "backups-setup", route: "#/backups", shows: "Set up backups", extra: true },
    {
      name: "backups-overview",
      route: "#/",
      shows: "Backing up: copying data",
      before: async (page, store) => {
        const json = {
          ...(await store.admin<object>("status")),
          health: "degraded",
          problems: repo.problems,
          backup: repo,
        };
        await page.route("**/api/status", (route) => route.fulfill({ json }));
      },
      extra: true,
    },
  ],
};
