// Pages state only what they have checked, actions do what they showed, and input is not lost.
import type { Page } from "@playwright/test";
import { button, choose, dialog, keysOf, objectsRoute, row, rowAction, toast } from "./harness/objects";
import type { Store } from "./harness/store";
import { addUser, expect, fullTest, replaceText, signIn, test } from "./harness/test";

async function open(page: Page, store: Store, route: string): Promise<void> {
  await store.s3("PUT", "photos");
  for (const key of ["a/1", "b/2"]) await store.s3("PUT", "photos", key, { body: "x" });
  await signIn(page, store.first.consoleURL + route);
}

const submit = (page: Page) => dialog(page).locator("[type=submit]").click();
const policyOf = (store: Store) => store.s3("GET", "photos", "", { query: "policy" });
const anonymous = async (store: Store, key: string) => (await fetch(`${store.first.s3URL}/photos/${key}`)).status;

async function addAccount(store: Store, AccountName: string) {
  type Created = { AccessKey: { AccessKeyId: string; SecretAccessKey: string } };
  const { AccessKey } = await store.admin<Created>("iam/CreateAccount", { AccountName });
  return { accessKey: AccessKey.AccessKeyId, secretKey: AccessKey.SecretAccessKey };
}

fullTest("a node that hangs is not called healthy", async ({ page, store }) => {
  await signIn(page, store.first.consoleURL);
  await expect(page.getByText("Healthy", { exact: true }).first()).toBeVisible();
  store.first.signal("SIGSTOP");
  await expect(page.getByText(/Showing data from/).first()).toBeVisible();
  await expect(page.getByText("Unreachable").first()).toBeVisible();
  store.first.signal("SIGCONT");
  await expect(page.getByText("Unreachable")).toHaveCount(0);
});

test("the largest buckets include history, uploads and other accounts", async ({ page, store }) => {
  const [as, size] = [await addAccount(store, "acme"), (kib: number) => new Uint8Array(kib << 10)];
  for (const bucket of ["plain", "emptied", "uploading"]) await store.s3("PUT", bucket);
  await store.s3("PUT", "plain", "k", { body: size(60) });
  await store.s3("PUT", "emptied", "k", { body: crypto.getRandomValues(size(64)) });
  await store.s3("DELETE", "emptied", "k");
  const id = /<UploadId>(.*?)</.exec(await store.s3("POST", "uploading", "k", { query: "uploads" }))?.[1];
  await store.s3("PUT", "uploading", "k", { query: `partNumber=1&uploadId=${id}`, body: size(200) });
  await store.s3("PUT", "theirs", "", { as });
  await store.s3("PUT", "theirs", "k", { as, body: size(300) });
  await signIn(page, store.first.consoleURL);
  await expect(page.locator(".largest a")).toHaveText(["theirs", "uploading", "emptied", "plain", "minikv"]);
  await page.goto(`${store.first.consoleURL}#/buckets`);
  await expect(page.locator(".bucket-name a")).toHaveText(["theirs", "uploading", "emptied", "plain", "minikv"]);
});

fullTest("a user who may not see buckets is not told that there are none", async ({ page, store }) => {
  const as = await addUser(store, "watcher", [{ Effect: "Allow", Action: "admin:ServerInfo", Resource: "*" }]);
  await signIn(page, store.first.consoleURL, as);
  await expect(page.getByText("There is no bucket whose size you may see.")).toBeVisible();
});

test("a bucket is private only if no object can be public", async ({ page, store }) => {
  await open(page, store, "#/buckets/photos/access");
  await expect(page.getByText("Objects can be public")).toBeVisible();
  await button(page, "Edit block public access").click();
  for (const name of ["Ignore existing public ACLs", "Limit a public"]) await dialog(page).getByLabel(name).check();
  await submit(page);
  await expect(page.getByText("Private", { exact: true })).toBeVisible();
  await button(page, "Make public").click();
  await expect(dialog(page)).toContainText("This has no effect");
});

fullTest("an overwritten image shows its new content", async ({ page, store }) => {
  const draw = (width: number) =>
    store.s3("PUT", "photos", "p.svg", {
      body: `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="9"/>`,
      headers: { "Content-Type": "image/svg+xml" },
    });
  await open(page, store, objectsRoute("photos"));
  for (const width of [10, 20]) {
    await draw(width);
    await page.goto(store.first.consoleURL + objectsRoute("photos", { key: "p.svg" }));
    await expect(page.locator(".drawer img")).toHaveJSProperty("naturalWidth", width);
    await page.goto(`${store.first.consoleURL}#/buckets`);
  }
});

test("folders become public and private one by one, and another's Deny stays", async ({ page, store }) => {
  await open(page, store, "#/buckets/photos/access");
  await button(page, "Make public").click();
  await dialog(page).getByLabel("Folder").fill("a");
  const deny = { Sid: "Theirs", Effect: "Deny", Principal: "*", Action: "s3:DeleteObject" };
  const body = JSON.stringify({ Statement: [{ ...deny, Resource: "arn:aws:s3:::photos/*" }] });
  await store.s3("PUT", "photos", "", { query: "policy", body });
  await submit(page);
  await expect(dialog(page)).toContainText("Submit again to apply your change to it");
  await submit(page);
  await expect(button(page, "Make private")).toBeVisible();

  await button(page, "Make public").click();
  await dialog(page).getByLabel("Folder").fill("b");
  await submit(page);
  await expect(dialog(page)).toBeHidden();
  await expect(page.getByText("photos/b/*")).toBeVisible();
  await button(page, "Make private").click();
  await dialog(page).getByLabel("Anyone can download: a/*").uncheck();
  await submit(page);
  await expect(dialog(page)).toBeHidden();
  expect([await anonymous(store, "a/1"), await anonymous(store, "b/2")]).toEqual([200, 403]);
  expect(await policyOf(store)).toContain("Theirs");
  await button(page, "Undo").click();
  await expect.poll(() => anonymous(store, "b/2")).toBe(200);
});

fullTest("a CORS rule is added to the current ones, with an origin that can match", async ({ page, store }) => {
  await open(page, store, "#/buckets/photos/web");
  await button(page.getByRole("region", { name: "Cross-origin resource sharing" }), "Add rule").click();
  await dialog(page).getByLabel("Origins").fill("c.example.com");
  await submit(page);
  await expect(dialog(page)).toContainText("is not an origin");
  await dialog(page).getByLabel("Origins").fill("https://b.example.com/");
  const rule = "<AllowedOrigin>https://theirs.test</AllowedOrigin><AllowedMethod>GET</AllowedMethod>";
  const body = `<CORSConfiguration><CORSRule>${rule}</CORSRule></CORSConfiguration>`;
  await store.s3("PUT", "photos", "", { query: "cors", body });
  await submit(page);
  await expect(dialog(page)).toContainText("Somebody else");
  await submit(page);
  await expect(dialog(page)).toBeHidden();
  expect(await store.s3("GET", "photos", "", { query: "cors" })).toMatch(/theirs\.test<.*b\.example\.com</);
});

test("a typed folder is read as a folder, and the resulting key is shown", async ({ page, store }) => {
  await open(page, store, objectsRoute("photos", { prefix: "a/" }));
  await rowAction(page, "1", "Move");
  const folder = dialog(page).getByLabel("To folder");
  for (const [typed, shown] of Object.entries({ "/": "photos/1", "..": "would be the names", "x ": "photos/x/1" })) {
    await folder.fill(typed);
    await expect(dialog(page)).toContainText(shown);
  }
  await folder.fill("/archive");
  await submit(page);
  await expect.poll(() => keysOf(store, "photos")).toEqual(["archive/1", "b/2"]);

  await button(page, "New folder").first().click();
  await dialog(page).getByLabel("Name").fill("/new ");
  await submit(page);
  await expect.poll(() => keysOf(store, "photos")).toContain("a/new/");
});

fullTest("a quota needs a unit, and a folder in all buckets does not become JSON", async ({ page, store }) => {
  await open(page, store, "#/buckets/photos/settings");
  await button(page, "Edit quota").click();
  for (const [size, message] of Object.entries({
    "0.4": "no unit",
    "0.4 B": "less than",
    "99999999 PB": "too large",
  })) {
    await dialog(page).getByLabel("Maximum size").fill(size);
    await submit(page);
    await expect(dialog(page)).toContainText(message);
  }
  await button(dialog(page), "Cancel").click();

  await page.goto(`${store.first.consoleURL}#/policies`);
  await button(page, "Create policy").first().click();
  await dialog(page).getByLabel("Bucket", { exact: true }).fill("*");
  await dialog(page).getByLabel("Folder").fill("logs");
  await dialog(page).getByText("JSON", { exact: true }).click();
  await expect(page.locator(".toast")).toContainText("A folder needs the name of its bucket");
  await expect(dialog(page).getByLabel("Folder")).toBeVisible();
});

test("typed JSON survives Escape and a switch of tabs", async ({ page, store }) => {
  await open(page, store, "#/roles");
  await button(page, "Create role").first().click();
  const [tab, editor] = [
    (name: string) => dialog(page).getByText(name, { exact: true }).click(),
    page.locator(".cm-content"),
  ];
  await tab("JSON");
  await replaceText(editor, '{"mine":1}');
  await tab("User or account");
  await tab("JSON");
  await expect(editor).toHaveText('{"mine":1}');

  for (const answer of ["dismiss", "accept"] as const) {
    await expect(editor).toBeVisible();
    await dialog(page).getByLabel("Name").focus();
    const asked = page.waitForEvent("dialog").then((question) => question[answer]());
    await page.keyboard.press("Escape");
    await asked;
  }
  await expect(editor).toBeHidden();
});

test("a network cut leaves no half user, and the new secret outlasts Enter and Escape", async ({ page, store }) => {
  await open(page, store, "#/users");
  await button(page, "Create user").first().click();
  await dialog(page).getByLabel("Name").fill("ann");
  await dialog(page).getByLabel("Bucket", { exact: true }).fill("photos");
  await page.route(/api\/iam\/(PutUserPolicy|DeleteUser)/, (route) => route.abort());
  await submit(page);
  await expect(dialog(page)).toContainText("Submit again to start over");
  await page.unrouteAll();
  await dialog(page).getByLabel("Name").press("Enter");
  await expect(dialog(page)).toContainText("Copy the secret key now");
  for (const key of ["Enter", "Escape", "Escape"]) await page.keyboard.press(key);
  await button(dialog(page), "I have saved the secret key").click();
  await expect(dialog(page)).toBeHidden();
});

fullTest("after the end of a session, the focus is in the password", async ({ page, context, store }) => {
  await open(page, store, "#/buckets");
  await context.clearCookies();
  await expect(dialog(page).getByLabel("Secret key")).toBeFocused();
});

test("each deletion keeps its Undo, which can be repeated after a network cut", async ({ page, store }) => {
  await open(page, store, objectsRoute("photos"));
  for (const key of ["x", "y"]) await store.s3("PUT", "photos", key, { body: "x" });
  await page.reload();
  for (const key of ["x", "y"]) {
    await rowAction(page, key, "Delete");
    await submit(page);
    await expect(row(page, key)).toBeHidden();
  }
  await expect(toast(page, "Deleted 1 object")).toHaveCount(2);
  await page.route(/api\/undo\/restore/, (route) => route.abort());
  await button(page, "Undo").first().click();
  await expect(button(dialog(page), "Retry")).toBeVisible();
  await page.unrouteAll();
  await button(dialog(page), "Retry").click();
  await expect(row(page, "x")).toBeVisible();
});

fullTest("a name with a percent sign is downloaded unchanged", async ({ page, store }) => {
  await open(page, store, objectsRoute("photos"));
  await store.s3("PUT", "photos", "a%20b c.txt", { body: "x" });
  await page.reload();
  const download = page.waitForEvent("download");
  await rowAction(page, "a%20b c.txt", "Download");
  expect((await download).suggestedFilename()).toBe("a%20b c.txt");
});

test("root finds and disables a tenant's key, and suspends its account", async ({ page, store }) => {
  const as = await addAccount(store, "acme");
  const status = async () => (await store.s3Request("GET", "", "", { as })).status;
  await open(page, store, "#/keys");
  await page.getByRole("link", { name: "Keys of all users" }).click();
  await page.getByLabel("Filter keys").fill(as.accessKey);
  await expect(page.getByRole("table")).toContainText(/acme.*Root.*Active.*Not used since/);
  for (const [item, want] of Object.entries({ Disable: 403, Enable: 200 })) {
    await choose(button(page, `Actions for ${as.accessKey}`), item);
    await expect(page.getByRole("table")).toContainText(want === 200 ? "Active" : "Disabled");
    expect(await status()).toBe(want);
  }

  await page.getByRole("link", { name: "Accounts" }).click();
  await choose(button(page, "Actions for acme"), "Suspend");
  await submit(page);
  await expect(page.getByText("Suspended", { exact: true })).toBeVisible();
  expect(await status()).toBe(403);
});

fullTest("a node that is down has no normal load", async ({ page, startStore }) => {
  const store = await startStore({ nodes: 3 });
  await signIn(page, `${store.first.consoleURL}#/rebalance`);
  await expect(page.getByText("Normal", { exact: true })).toHaveCount(3);
  await store.nodes[2]?.kill();
  await expect(page.getByText("Down", { exact: true })).toBeVisible();
});

fullTest("the audit log's Until is about the times of records, not of their files", async ({ page, startStore }) => {
  const store = await startStore({ args: ["--audit.bucket", "audit-log"] });
  await store.s3("PUT", "audit-log");
  const record = (time: string, key: string) =>
    `${JSON.stringify({ time, key, bucket: "b", operation: "DeleteObject", status: 403, allowed: false })}\n`;
  const body = record("2020-03-04T23:58:00Z", "before") + record("2020-03-04T23:59:00Z", "after");
  await store.s3("PUT", "audit-log", "2020/03/05/000200-a.jsonl", { body });
  await signIn(page, `${store.first.consoleURL}#/audit?until=2020-03-04T23:58:02`);
  const table = page.getByRole("table", { name: "Audit records" });
  await expect(table).toContainText("b/before");
  await expect(table).not.toContainText("b/after");
});

fullTest("the console's own requests push no refusal out of Requests", async ({ page, store }) => {
  await open(page, store, "#/requests");
  await expect(page.getByText("Waiting for requests")).toBeVisible();
  await anonymous(store, "refused");
  await page.evaluate(async () => {
    const proof = Object.entries(localStorage).find(([name]) => name.endsWith("proof"))?.[1];
    const init = {
      method: "POST",
      headers: { "X-Minikv-Proof": proof, "Content-Type": "application/json" },
      body: "{}",
    };
    for (let i = 0; i < 1200; i++) await (await fetch("api/job/list", init)).json();
  });
  await anonymous(store, "last");
  await expect(page.getByRole("table", { name: "Requests" })).toContainText(/last.*refused/);
});

test("a second Enter does not make a whole bucket public", async ({ page, store }) => {
  await open(page, store, "#/buckets/photos/access");
  await expect(button(page, "Make public")).toBeEnabled();
  await button(page, "Make public").press("Enter");
  await dialog(page).getByLabel("Folder").press("Enter");
  await expect(dialog(page).getByLabel("Allow public access")).toBeFocused();
  expect((await fetch(`${store.first.s3URL}/photos/missing`)).status).toBe(403);
});
