// Two tasks of a new user, which the tests repeat in every way that the console is deployed.
import path from "node:path";
import type { Locator, Page, Route } from "@playwright/test";
import { drop, MiB, sha256Of, writeSample } from "./files";
import {
  button,
  createBucket,
  dialog,
  downloaded,
  drawer,
  grid,
  keysOf,
  objectsRoute,
  toast,
  tray,
  valuesOf,
  zipNames,
} from "./objects";
import type { Store } from "./store";
import { expect } from "./test";

export interface Deployment {
  store: Store;
  /** The address of the console. */
  url: string;
  /** Opens an address of the console, which has a route, and signs in. */
  signIn: (page: Page, url: string) => Promise<unknown>;
}

let buckets = 0;

/**
 * Creates a bucket and drops many small files and a large one. The page is reloaded after a third of
 * the large file, and the first node is killed after two thirds, so the store must be the test's own.
 */
export async function uploadTask(page: Page, { store, url, signIn }: Deployment, fullSize = false): Promise<void> {
  const [files, size] = fullSize ? [5000, 1024 * MiB] : [12, 17 * MiB];
  const bucket = `footage-${++buckets}`;
  const local = path.join(store.dir, bucket);
  const sums = new Map<string, string>();
  const write = (key: string, length: number) => sums.set(key, writeSample(path.join(local, key), length));
  write("film.mov", size);
  for (let i = 0; i < files; i++) write(`stills/day ${i % 3}/frame-${i}.raw`, (i * 7919) % 20_000);
  const dropAll = () => drop(page, [path.join(local, "film.mov"), path.join(local, "stills")]);

  await signIn(page, `${url}#/buckets`);
  await button(page, "Create bucket").first().click();
  await dialog(page).getByLabel("Name", { exact: true }).fill(bucket);
  await button(dialog(page), "Create bucket").click();
  await expect(page.getByText("This bucket is empty")).toBeVisible();

  // Parts above the limit wait in the browser, which stops the upload at a known point.
  const parts = Math.ceil(size / (8 * MiB));
  let limit = Math.floor(parts / 3);
  const held: Route[] = [];
  const partOf = (address: string) => Number(new URL(address).searchParams.get("partNumber"));
  await page.route(/partNumber=/, (route) =>
    partOf(route.request().url()) > limit ? held.push(route) : route.continue(),
  );
  const finished = new Set<string>();
  const sentTwice: string[] = [];
  page.on("request", (request) => {
    const name = `${new URL(request.url()).searchParams.get("x-key")} ${partOf(request.url())}`;
    if (request.method() === "PUT" && finished.has(name)) sentTwice.push(name);
  });
  const storedParts = async () => {
    const [id] = valuesOf(await store.s3("GET", bucket, "", { query: "uploads" }), "UploadId");
    return id ? valuesOf(await store.s3("GET", bucket, "film.mov", { query: `uploadId=${id}` }), "PartNumber") : [];
  };
  const patient = expect.configure({ timeout: fullSize ? 900_000 : 60_000 });
  const reachLimit = async () => {
    await patient.poll(async () => (await storedParts()).length).toBe(limit);
    for (const number of await storedParts()) finished.add(`film.mov ${number}`);
    for (const key of await keysOf(store, bucket)) finished.add(`${key} 0`);
  };

  await dropAll();
  await reachLimit();
  const asked = page.waitForEvent("dialog").then((question) => question.accept().then(() => question.type()));
  await page.reload();
  expect(await asked).toBe("beforeunload");
  await expect(tray(page)).toContainText("An upload was interrupted");

  held.length = 0;
  limit = Math.floor((2 * parts) / 3);
  await expect(grid(page).or(page.getByText("This bucket is empty"))).toBeVisible();
  await dropAll();
  await reachLimit();
  await store.first.kill();
  limit = parts;
  for (const route of held) await route.abort("connectionreset");
  await page.unrouteAll({ behavior: "ignoreErrors" });
  if (store.nodes.length === 1) await expect(tray(page)).toContainText("The server does not answer");
  await store.first.start();

  await patient(tray(page)).toContainText(`Uploaded ${(files + 1).toLocaleString("en-US")} files`);
  await expect(tray(page)).not.toContainText("interrupted");
  await expect(grid(page)).toContainText("film.mov");
  expect(sentTwice).toEqual([]);
  expect(await keysOf(store, bucket)).toEqual([...sums.keys()].sort());
  for (const [key, sum] of sums) expect(await sha256Of(await store.s3Request("GET", bucket, key)), key).toBe(sum);
  expect(await storedParts()).toEqual([]);
}

/** How the user operates the page. */
export interface Hands {
  press(control: Locator): Promise<void>;
  select(control: Locator, label: string): Promise<void>;
  /** Opens the folder or the object in a row. */
  open(page: Page, name: string): Promise<void>;
  menu(control: Locator, item: string): Promise<void>;
}

const rowNamed = (page: Page, name: string) => grid(page).getByRole("link", { name, exact: true });
const menuItem = (control: Locator, name: string) => control.page().getByRole("menuitem", { name, exact: true });

export const mouse: Hands = {
  press: (control) => control.click(),
  select: async (control, label) => void (await control.selectOption({ label })),
  open: (page, name) => rowNamed(page, name).click(),
  async menu(control, item) {
    await control.click();
    await menuItem(control, item).click();
  },
};

/** Presses a key until the condition holds. */
async function repeat(page: Page, key: string, done: () => Promise<boolean>): Promise<void> {
  for (let i = 0; !(await done()); i++) {
    if (i === 100) throw new Error(`100 presses of ${key} did not reach the control`);
    await page.keyboard.press(key);
  }
}

async function moveTo(control: Locator, key?: string): Promise<void> {
  await expect(control).toBeVisible();
  const before = await control.evaluate((e) => e.compareDocumentPosition(document.activeElement ?? e) === 4);
  const focused = () => control.evaluate((element) => element === document.activeElement);
  await repeat(control.page(), key ?? (before ? "Shift+Tab" : "Tab"), focused);
}

export const keyboard: Hands = {
  async press(control) {
    await moveTo(control);
    await control.page().keyboard.press("Enter");
  },
  async select(control, label) {
    await moveTo(control);
    await repeat(control.page(), "ArrowDown", async () => (await control.locator(":checked").textContent()) === label);
  },
  async open(page, name) {
    await expect(rowNamed(page, name)).toBeVisible();
    await moveTo(grid(page));
    await page.keyboard.press("Home");
    const activeName = async () =>
      page.locator(`[id="${await grid(page).getAttribute("aria-activedescendant")}"] a`).textContent();
    await repeat(page, "ArrowDown", async () => (await activeName()) === name);
    await page.keyboard.press("Enter");
  },
  async menu(control, item) {
    await keyboard.press(control);
    await moveTo(menuItem(control, item), "ArrowDown");
    await control.page().keyboard.press("Enter");
  },
};

/**
 * Downloads a folder, restores a deleted version, shares a file for 7 days, signs out and fetches
 * it. Returns when the link ends, as the page says.
 */
export async function shareTask(page: Page, { store, url, signIn }: Deployment, hands = mouse): Promise<Date> {
  const bucket = `reports-${++buckets}`;
  await createBucket(store, bucket, true);
  const put = (key: string, body: string) =>
    store.s3("PUT", bucket, key, { body, headers: { "Content-Type": "text/plain" } });
  await put("2026/summary.txt", "Revenue is up.");
  await put("2026/details/q3.txt", "Third quarter");
  await put("2026/plan.txt", "The good plan");
  await put("2026/plan.txt", "The bad plan");
  await store.s3("DELETE", bucket, "2026/plan.txt");

  await signIn(page, url + objectsRoute(bucket));
  await hands.open(page, "2026/");
  const zip = await downloaded(page, () => hands.menu(button(page, "Actions for this folder"), "Download as zip"));
  expect([zip.name, ...zipNames(zip.bytes)]).toEqual(["2026.zip", "details/q3.txt", "summary.txt"]);

  await hands.press(button(page, "Show deleted"));
  await hands.open(page, "plan.txt");
  await hands.press(drawer(page).getByRole("link", { name: "Show versions" }));
  await expect(button(drawer(page), "Restore")).toHaveCount(2);
  await hands.press(button(drawer(page), "Restore").last());
  await hands.press(button(dialog(page), "Restore"));
  await expect(toast(page, "Version restored")).toBeVisible();
  expect(await store.s3("GET", bucket, "2026/plan.txt")).toBe("The good plan");
  await hands.press(button(page, "Close details"));

  await hands.open(page, "summary.txt");
  await expect(drawer(page)).toContainText("Revenue is up.");
  await hands.press(button(drawer(page), "Share"));
  const signed = page.waitForResponse((response) => response.request().postData()?.includes("604800") === true);
  await hands.select(dialog(page).getByLabel("Valid for"), "7 days");
  const { Url: link } = (await (await signed).json()) as { Url: string };
  await expect(dialog(page).getByLabel("Link", { exact: true })).toHaveValue(link);
  const end = new Date((await dialog(page).locator("time").getAttribute("datetime")) ?? "");
  await hands.press(button(dialog(page), "Copy link"));
  await expect(page.getByRole("status").getByText("Copied")).toBeAttached();
  await hands.press(button(dialog(page), "Done"));
  await hands.press(button(page, "Close details"));

  if (await button(page, "Menu").isVisible()) await hands.press(button(page, "Menu"));
  await hands.menu(page.locator(".sidebar footer [aria-haspopup]"), "Sign out");
  await expect(page.getByRole("button", { name: /^Sign in/ }).first()).toBeVisible();
  await page.goto(link);
  await expect(page.locator("body")).toHaveText("Revenue is up.");
  return end;
}
