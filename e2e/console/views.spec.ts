// Shows every page and state of a three-node cluster with sample data. Each must pass axe's rules
// for WCAG 2.2 AA, and must not scroll sideways. With PICTURES set to a folder, it saves screenshots.
import type { BrowserContext, Page } from "@playwright/test";
import axe from "axe-core";
import { Directory } from "./harness/directory";
import { Store } from "./harness/store";
import { expect, full, signIn, test, watch } from "./harness/test";
import { Webhook } from "./harness/webhook";
import { access } from "./views/access";
import { backups } from "./views/backups";
import { buckets } from "./views/buckets";
import { cluster } from "./views/cluster";
import { consequences } from "./views/consequences";
import { live } from "./views/live";
import { objects } from "./views/objects";
import { protection } from "./views/protection";
import { seedSample } from "./views/sample";
import { signInViews } from "./views/signin";
import { tables } from "./views/tables";

const pictures = process.env.PICTURES;
const looks = [
  { colorScheme: "light", width: 1440, height: 900 },
  { colorScheme: "dark", width: 360, height: 780 },
  { colorScheme: "dark", width: 1440, height: 900 },
  { colorScheme: "light", width: 360, height: 780 },
] as const;

let hook: Webhook;
let directory: Directory;
let store: Store;
let context: BrowserContext;
let violations: string[];
let page: Page;

test.beforeAll(async ({ browser }) => {
  hook = await Webhook.start();
  directory = await Directory.start();
  store = await Store.start({
    nodes: 3,
    env: { ...hook.env, ...directory.env },
    args: ["--audit.bucket", "audit-log", "--access-logs.interval", "2s", "--iceberg"],
  });
  await store.s3("PUT", "audit-log");
  await seedSample(store);
  context = await browser.newContext({ reducedMotion: "reduce" });
  violations = watch(context);
  page = await context.newPage();
  await signIn(page, store.first.consoleURL);
});

test.afterAll(async () => {
  await context?.close();
  await store?.stop();
  hook?.stop();
  directory?.stop();
});

async function axeViolations(): Promise<string[]> {
  return page.evaluate(async () => {
    const tags = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
    const results = await (window as unknown as { axe: typeof axe }).axe.run({
      runOnly: tags,
      resultTypes: ["violations"],
    });
    // axe takes the two halves of a name that can be shortened in the middle for two words.
    const isShortenedName = (rule: string, { target }: axe.NodeResult) => {
      const element = document.querySelector(String(target[0]));
      return rule === "label-content-name-mismatch" && element?.textContent === element?.ariaLabel;
    };
    return results.violations.flatMap((v) =>
      v.nodes
        .filter((node) => !isShortenedName(v.id, node))
        .map((node) => `${v.id}: ${node.html} ${node.failureSummary}`),
    );
  });
}

const overflowing = () =>
  page.evaluate(() =>
    [...document.querySelectorAll("html, main, .dialog-body, .drawer-body")]
      .filter((e) => e.scrollWidth > e.clientWidth + 1)
      .map((e) => `${e.localName}.${e.className}`),
  );

for (const { seed, views } of [
  buckets,
  objects,
  access,
  signInViews,
  live,
  protection,
  consequences,
  tables,
  backups,
  cluster,
]) {
  let seeded: Promise<unknown> | undefined;
  for (const view of views.filter(({ extra }) => !extra || full || pictures)) {
    test(view.name, async () => {
      seeded ??= seed?.(store);
      await seeded;
      await page.unrouteAll({ behavior: "ignoreErrors" });
      await page.goto("about:blank");
      await page.setViewportSize(looks[0]);
      await view.before?.(page, store);
      await page.goto(store.first.consoleURL + view.route);
      await expect(page.getByText(view.shows).filter({ visible: true }).first()).toBeVisible();
      await view.open?.(page, store);
      if (!view.name.endsWith("loading")) await expect(page.locator(".skeleton")).toHaveCount(0);
      await page.mouse.move(0, 0);
      await page.evaluate(axe.source);
      for (const look of full || pictures ? looks : looks.slice(0, 2)) {
        const name = `${view.name}-${look.colorScheme}-${look.width}`;
        await page.setViewportSize(look);
        await page.emulateMedia({ colorScheme: look.colorScheme });
        await expect(page.locator("html")).toHaveAttribute("data-theme", look.colorScheme);
        await expect.configure({ soft: true, timeout: 3000 }).poll(overflowing, name).toEqual([]);
        if (pictures) await page.screenshot({ path: `${pictures}/${name}.png` });
        if (full || looks.indexOf(look) < 2) expect.soft(await axeViolations(), name).toEqual([]);
      }
      expect(violations.splice(0)).toEqual([]);
    });
  }
}
