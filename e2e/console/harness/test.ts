// The fixtures of all tests. A violation of the content security policy, a script error or a request
// to another host fails any test.
import { type BrowserContext, test as base, expect, type Locator, type Page } from "@playwright/test";
import { type Credentials, root, Store, type StoreOptions } from "./store";

export { expect };

/** Whether the tests run at their full sizes. */
export const full = !!process.env.MINIKV_TEST_FULL;

/** Collects what must not happen in a browser context. Tests that provoke some of it remove those entries. */
export function watch(context: BrowserContext): string[] {
  const violations: string[] = [];
  context.on("weberror", (error) => violations.push(`script error: ${error.error().stack}`));
  context.on("console", (message) => {
    if (/Content.Security.Policy/i.test(message.text())) violations.push(message.text());
  });
  context.on("request", (request) => {
    const { protocol, hostname } = new URL(request.url());
    if (protocol.startsWith("http") && !/^(127\.0\.0\.1|localhost|.*\.test)$/.test(hostname)) {
      violations.push(`request to ${request.url()}`);
    }
  });
  return violations;
}

interface TestFixtures {
  violations: string[];
  /** Starts a store, which stops when the test ends. */
  startStore: (options?: StoreOptions) => Promise<Store>;
  /** One process with the default settings. */
  store: Store;
}

export const test = base.extend<TestFixtures>({
  violations: [
    async ({ context }, use) => {
      const violations = watch(context);
      await use(violations);
      expect(violations).toEqual([]);
    },
    { auto: true },
  ],
  startStore: async ({}, use) => {
    const stores: Store[] = [];
    await use(async (options) => {
      const store = await Store.start(options);
      stores.push(store);
      return store;
    });
    await Promise.all(stores.map((store) => store.stop()));
  },
  store: async ({ startStore }, use) => use(await startStore()),
});

/** Declares a test that the default run leaves out, to save time. */
export const fullTest = full ? test : test.skip;

/** Opens an address of the console, which may have a route, and signs in. */
export async function signIn(page: Page, url: string, as: Credentials = root): Promise<void> {
  await page.goto(url);
  await page.getByLabel("Access key").fill(as.accessKey);
  await page.getByLabel("Secret key").fill(as.secretKey);
  await page.getByRole("button", { name: "Sign in", exact: true }).click();
  await expect(page.locator(".frame")).toBeAttached();
}

/** Returns the command that a form shows. */
export async function shownCommand(form: Locator): Promise<string> {
  const details = form.locator(".show-command");
  if ((await details.getAttribute("open")) === null) await details.getByText("Show command").click();
  return (await details.locator("pre").textContent()) ?? "";
}

/**
 * Replaces the text of a CodeMirror editor with the keyboard. Locator.fill is unreliable there: it
 * selects through the DOM, and an editor that has just got the focus may restore its own selection.
 */
export async function replaceText(editor: Locator, text: string): Promise<void> {
  await editor.click();
  await editor.press("ControlOrMeta+a");
  await editor.page().keyboard.insertText(text);
}

/** Creates a user with an inline policy. */
export async function addUser(store: Store, UserName: string, Statement: object[]) {
  await store.admin("iam/CreateUser", { UserName });
  const PolicyDocument = JSON.stringify({ Version: "2012-10-17", Statement });
  await store.admin("iam/PutUserPolicy", { UserName, PolicyName: "own", PolicyDocument });
  type Created = { AccessKey: { AccessKeyId: string; SecretAccessKey: string } };
  const { AccessKey } = await store.admin<Created>("iam/CreateAccessKey", { UserName });
  return { accessKey: AccessKey.AccessKeyId, secretKey: AccessKey.SecretAccessKey };
}
