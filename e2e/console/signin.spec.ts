// Sessions: signing in, their end, and signing out.
import { signInWithProvider, test, underName } from "./harness/environments";
import { root } from "./harness/store";
import { expect, signIn } from "./harness/test";

test("a wrong secret is refused, a deep link survives, and no script can read a credential", async ({
  page,
  store,
}) => {
  await page.goto(store.first.restURL);
  await expect(page).toHaveURL(store.first.consoleURL);
  await page.getByLabel("Access key").fill(root.accessKey);
  await page.getByLabel("Secret key").fill("not-the-secret");
  await page.keyboard.press("Enter");
  await expect(page.getByText("The name or the password is wrong")).toBeVisible();

  await signIn(page, `${store.first.consoleURL}#/buckets`);
  await expect(page.getByRole("heading", { name: "Buckets", level: 1 })).toBeVisible();
  expect(await page.evaluate(() => document.cookie)).toBe("");
  expect(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]))).not.toContain(root.secretKey);
});

test("signing out ends the session in all tabs", async ({ page, context, store }) => {
  await signIn(page, `${store.first.consoleURL}#/buckets`);
  const second = await context.newPage();
  await second.goto(`${store.first.consoleURL}#/buckets`);
  await second.getByRole("button", { name: /^root/ }).click();
  await second.getByRole("menuitem", { name: "Sign out" }).click();
  for (const tab of [page, second]) await expect(tab.getByRole("heading", { name: "Sign in" })).toBeVisible();
  expect(await context.cookies()).toEqual([]);
});

test("an expired session asks for a sign-in and keeps the open form", async ({ page, context, store }) => {
  await signIn(page, `${store.first.consoleURL}#/buckets`);
  await page.getByRole("button", { name: "Create bucket" }).first().click();
  const form = page.getByRole("dialog", { name: /Create/ });
  await form.getByLabel("Name").fill("kept-form");
  const [cookie] = await context.cookies();
  expect((cookie?.expires ?? 0) - Date.now() / 1000).toBeCloseTo(12 * 3600, -3);
  await context.clearCookies(); // as the browser does at that time
  const dialog = page.getByRole("dialog", { name: "Your session has ended" });
  await dialog.getByLabel("Secret key").fill(root.secretKey);
  await dialog.getByRole("button", { name: "Sign in", exact: true }).click();
  await expect(dialog).toBeHidden();
  await form.getByRole("button", { name: /^Create/ }).click();
  await expect.poll(async () => (await store.s3Request("HEAD", "kept-form")).status).toBe(200);
});

test("without TLS, a remote browser is told which settings allow signing in", async ({ page, store }) => {
  await page.goto(underName(store.first.consoleURL));
  await expect(page.getByText("console.plaintext")).toBeVisible();
  await expect(page.getByLabel("Secret key")).toHaveCount(0);
});

test("single sign-on chooses the role by group", async ({ page, context, provider, startStore }) => {
  const store = await startStore({ env: provider.env });
  await provider.register(store);
  const url = `${underName(store.first.consoleURL)}#/buckets`; // another site than the provider
  await signInWithProvider(page, url, "eve");
  await expect(page.getByText("No role trusts eve@example.org (groups: guests)")).toBeVisible();

  await page.goto("about:blank");
  await signInWithProvider(page, url, "bob");
  await expect(page).toHaveURL(url);
  await expect(page.getByRole("button", { name: /^bob@example.org/ })).toBeVisible();
  await expect(page.getByRole("button", { name: "Create bucket" }).first()).toBeDisabled();

  // A new sign-in happens in a second window, so that the page keeps its state.
  await page.evaluate(() => Object.assign(window, { kept: true }));
  await context.clearCookies();
  const dialog = page.getByRole("dialog", { name: "Your session has ended" });
  const opened = context.waitForEvent("page");
  await dialog.getByRole("button", { name: "Sign in with Example ID" }).click();
  const popup = await opened;
  await popup.getByRole("button", { name: "bob" }).click();
  await expect(dialog).toBeHidden();
  await expect.poll(() => popup.isClosed()).toBe(true);
  expect(await page.evaluate(() => "kept" in window)).toBe(true);
});
