// Users, groups, roles, policies, keys and accounts, and the commands that their forms show.
import type { Locator, Page } from "@playwright/test";
import type { Credentials, Store } from "./harness/store";
import { expect, fullTest, replaceText, shownCommand, signIn, test } from "./harness/test";

const button = (within: Page | Locator, name: string) => within.getByRole("button", { name, exact: true }).first();

async function openForm(page: Page, name: string): Promise<Locator> {
  await button(page, name).click();
  return page.getByRole("dialog");
}

async function choose(page: Page, row: string, item: string): Promise<Locator> {
  await button(page, `Actions for ${row}`).click();
  await page.getByRole("menuitem", { name: item, exact: true }).click();
  return page.getByRole("dialog");
}

async function submit(form: Locator): Promise<void> {
  const title = (await form.getByRole("heading").first().textContent()) ?? "";
  await form.locator("[type=submit]").click();
  await expect(form.page().getByRole("dialog", { name: title, exact: true })).toBeHidden();
}

/** Runs the command that a form shows instead of submitting the form. */
async function runInstead(form: Locator, store: Store): Promise<void> {
  await store.run(await shownCommand(form));
  await button(form, "Cancel").click();
  await form.page().reload();
}

async function takeSecret(page: Page): Promise<Credentials> {
  const dialog = page.getByRole("dialog", { name: /was created/ });
  await button(dialog, ".env").click();
  const settings = (await dialog.locator("pre").textContent()) ?? "";
  await button(dialog, "I have saved the secret key").click();
  const value = (name: string) => new RegExp(`^${name}=(.*)$`, "m").exec(settings)?.[1] ?? "";
  return { accessKey: value("AWS_ACCESS_KEY_ID"), secretKey: value("AWS_SECRET_ACCESS_KEY") };
}

test("a user for one folder sees it, uploads there, and reads why the rest is refused", async ({ page, store }) => {
  for (const bucket of ["projects", "payroll"]) await store.s3("PUT", bucket);
  for (const key of ["design */plan.txt", "design x/other.txt"]) await store.s3("PUT", "projects", key, { body: "x" });
  await signIn(page, `${store.first.consoleURL}#/users`);
  const form = await openForm(page, "Create user");
  await form.getByLabel("Name").fill("designer");
  await form.getByLabel("Bucket", { exact: true }).fill("projects");
  await form.getByLabel("Folder").fill("design *");
  await form.getByLabel("manage its own access keys").check();
  const command = await shownCommand(form);
  await submit(form);
  const designer = await takeSecret(page);
  await expect(page.getByRole("row", { name: /designer/ })).toContainText("bucket-access");

  await store.run(command.replaceAll("designer", "twin"));
  const policyOf = async (UserName: string) => {
    const request = { UserName, PolicyName: "bucket-access" };
    return JSON.parse((await store.admin<{ PolicyDocument: string }>("iam/GetUserPolicy", request)).PolicyDocument);
  };
  expect(await policyOf("twin")).toEqual(await policyOf("designer"));
  expect((await store.s3Request("GET", "projects", "design x/other.txt", { as: designer })).status).toBe(403);

  await page.context().clearCookies();
  await page.goto("about:blank");
  await signIn(page, `${store.first.consoleURL}#/buckets`, designer);
  await expect(page.getByRole("link", { name: "Access keys" })).toBeVisible();
  await expect(page.getByRole("link", { name: "Users" })).toHaveCount(0);
  await expect(page.getByRole("link", { name: "design */" })).toBeVisible();
  await expect(page.getByText("payroll")).toHaveCount(0);
  await page.getByRole("link", { name: "design */" }).click();
  await expect(page.getByText("plan.txt")).toBeVisible();
  const file = { name: "sketch.txt", mimeType: "text/plain", buffer: Buffer.from("a sketch") };
  const chooser = page.waitForEvent("filechooser");
  await button(page, "Upload").click();
  await page.getByRole("menuitem", { name: "Upload files" }).click();
  await (await chooser).setFiles(file);
  await expect
    .poll(async () => (await store.s3Request("GET", "projects", "design */sketch.txt")).text())
    .toBe("a sketch");

  await page.goto(`${store.first.consoleURL}#/buckets/payroll`);
  await expect(page.getByText(/s3:ListBucket.*payroll/)).toBeVisible();
  await page.goto(`${store.first.consoleURL}#/users`);
  await expect(page.getByText(/not authorized to perform: iam:ListUsers/)).toBeVisible();
  await expect(button(page, "Create user")).toHaveAttribute("title", /iam:CreateUser/);

  await page.getByRole("link", { name: "Access keys" }).click();
  await submit(await openForm(page, "Create access key"));
  const second = await takeSecret(page);
  expect(await store.s3("GET", "projects", "design */plan.txt", { as: second })).toBe("x");
  await choose(page, second.accessKey, "Disable");
  await expect(page.getByRole("row", { name: second.accessKey })).toContainText("Disabled");
  expect((await store.s3Request("GET", "projects", "design */plan.txt", { as: second })).status).toBe(403);
});

test("a policy is built, edited, tested and restored", async ({ page, store }) => {
  await store.s3("PUT", "reports");
  await store.admin("iam/CreateUser", { UserName: "auditor" });
  await signIn(page, `${store.first.consoleURL}#/policies`);
  let form = await openForm(page, "Create policy");
  await form.getByLabel("Name").fill("read-reports");
  await form.getByLabel("Bucket", { exact: true }).fill("reports");
  await button(form, "JSON").click();
  await expect(form.getByText("The policy is valid")).toBeVisible();
  await button(form, "Builder").click();
  await expect(form.getByLabel("Bucket", { exact: true })).toHaveValue("reports");
  await submit(form);

  await expect(page.getByRole("heading", { name: "read-reports" })).toBeVisible();
  const stored = JSON.parse(await store.run("minikv policy show read-reports"));
  const deny = { Sid: "NoDrafts", Effect: "Deny", Action: "s3:GetObject", Resource: "arn:aws:s3:::reports/drafts/*" };
  const edited = JSON.stringify({ ...stored, Statement: [...stored.Statement, deny] }, null, 2);
  form = await openForm(page, "Edit policy");
  await button(form, "JSON").click();
  const editor = form.getByRole("textbox", { name: "Policy document" });
  await replaceText(editor, '{"Statement": {\n"Effect": "Alow"}}');
  await expect(form.getByText("Error in line 2: Invalid effect: Alow")).toBeVisible();
  await expect(form.locator(".cm-lintRange-error")).toHaveText('"Alow"');
  await replaceText(editor, '{"Statement": {"Action": ""}}');
  for (let i = 0; i < 3; i++) await editor.press("ArrowLeft");
  await editor.pressSequentially("s3:GetObjectRet");
  await form.getByRole("option", { name: "s3:GetObjectRetention" }).click();
  await expect(editor).toContainText('"s3:GetObjectRetention"');

  await replaceText(editor, edited);
  await form.getByText("Test before saving").click();
  const tester = form.getByRole("group", { name: "Policy tester" });
  await tester.getByLabel("Resource").fill("reports/drafts/q3.pdf");
  await expect(tester.getByRole("status")).toContainText('Denied by statement "NoDrafts"');
  await expect(store.run(await shownCommand(tester))).rejects.toThrow('Denied by statement "NoDrafts"');
  await form.getByText("Test before saving").click();

  // Another administrator saves first.
  await store.admin("iam/PutPolicy", {
    PolicyName: "read-reports",
    PolicyDocument: JSON.stringify({ ...stored, Id: "theirs" }),
  });
  await button(form, "Save policy").click();
  await expect(form.getByText('"Id": "theirs"')).toBeVisible();
  await submit(form);
  await expect(page.getByRole("row", { name: /v3/ })).toContainText("In effect");

  form = await openForm(page, "Attach");
  await form.getByLabel("auditor").check();
  await runInstead(form, store);
  await page.getByRole("link", { name: "auditor" }).click();
  await expect(page.getByRole("heading", { name: "Test access" })).toBeVisible();
  await page.getByLabel("Resource").fill("reports/q2.pdf");
  await expect(page.locator(".policy-result")).toContainText(
    'Allowed by statement "ReadReports" of the policy read-reports',
  );
  expect(await store.run(await shownCommand(page.getByRole("group", { name: "Policy tester" })))).toContain(
    "ReadReports",
  );
  await page.getByRole("link", { name: "Show the statement" }).click();
  await expect(page.getByRole("table", { name: "Statements" }).locator(".selected")).toContainText("ReadReports");

  await choose(page, "v1", "Restore this version");
  await expect(page.getByText("NoDrafts")).toHaveCount(0);
  expect(JSON.parse(await store.run("minikv policy show read-reports"))).toEqual(stored);
});

fullTest("a bucket policy is tested before it is saved", async ({ page, store }) => {
  const Statement = {
    Sid: "Site",
    Effect: "Allow",
    Principal: "*",
    Action: "s3:GetObject",
    Resource: "arn:aws:s3:::tested/site/*",
  };
  await store.s3("PUT", "tested");
  await store.s3("PUT", "tested", "", { query: "policy", body: JSON.stringify({ Version: "2012-10-17", Statement }) });
  await signIn(page, `${store.first.consoleURL}#/buckets/tested/access`);
  const form = await openForm(page, "Edit and test");
  await expect(form.getByText("It makes the bucket public")).toBeVisible();
  await form.getByText("Test before saving").click();
  const tester = form.getByRole("group", { name: "Policy tester" });
  await tester.getByLabel("Resource").fill("tested/private");
  await expect(tester.getByRole("status")).toContainText("No policy allows s3:GetObject on tested/private");
  await tester.getByLabel("Resource").fill("tested/site/index.html");
  await expect(tester.getByRole("status")).toContainText('Allowed by statement "Site" of the bucket policy');
  expect(await store.run(await shownCommand(tester))).toContain('Allowed by statement "Site" of the bucket policy');
});

for (const by of ["form", "command"]) {
  fullTest(`groups, roles, accounts and keys are managed by ${by}`, async ({ page, startStore }) => {
    test.slow(by === "command", "each aws command takes a second or more");
    const store = await startStore();
    const finish = (form: Locator) => (by === "form" ? submit(form) : runInstead(form, store));
    const row = (name: string) => page.getByRole("row").filter({ hasText: name });
    const remove = async (name: string) => {
      const form = await choose(page, name, "Delete");
      await form.getByLabel("to confirm").fill(name);
      await finish(form);
      await expect(page.locator(".card").first()).toBeVisible();
      await expect(button(page, `Actions for ${name}`)).toHaveCount(0);
    };
    const go = (route: string) => page.goto(`${store.first.consoleURL}#/${route}`);
    await store.admin("iam/CreateUser", { UserName: "ann" });
    await signIn(page, `${store.first.consoleURL}#/groups`);

    let form = await openForm(page, "Create group");
    await form.getByLabel("Name").fill("readers");
    await form.getByLabel("AmazonS3ReadOnlyAccess").check();
    await finish(form);
    await go("users/ann");
    form = await openForm(page, "Add to groups");
    await form.getByLabel("readers").check();
    await finish(form);
    await expect(row("readers")).toContainText("AmazonS3ReadOnlyAccess");
    form = await openForm(page, "Inline policy");
    await form.getByLabel("Name").fill("everything");
    await form.getByLabel("Bucket", { exact: true }).fill("*");
    await finish(form);
    await remove("everything");
    form = await openForm(page, "Create access key");
    await form.getByLabel("Description").fill("it's <b>short</b>");
    await form.getByLabel("Expires").selectOption("7");
    await form.getByLabel("Restrict the key").check();
    await form.getByLabel("Bucket", { exact: true }).fill("logs");
    await finish(form);
    if (by === "form") await takeSecret(page);
    await expect(row("it's <b>short</b>")).toContainText(/Restricted.*in 7 days/);
    await go("groups");
    await remove("readers");
    await go("users");
    await remove("ann");

    await go("roles");
    form = await openForm(page, "Add provider");
    await form.getByLabel("Issuer URL").fill("https://login.test");
    await form.getByLabel("Client IDs").fill("one\ntwo");
    await finish(form);
    form = await choose(page, "login.test", "Edit client IDs");
    await form.getByLabel("Client IDs").fill("two\nthree");
    await finish(form);
    await expect(row("login.test")).toContainText("twothree");
    form = await openForm(page, "Create role");
    await form.getByLabel("Name").fill("staff");
    await form.getByLabel("Value").fill("engineers");
    await finish(form);
    await go("roles/staff");
    await expect(page.getByText("login.test:groups ForAnyValue:StringLike engineers")).toBeVisible();
    form = await openForm(page, "Edit trust policy");
    const trust = {
      Statement: { Sid: "Partner", Effect: "Allow", Principal: { AWS: "123456789012" }, Action: "sts:AssumeRole" },
    };
    await replaceText(form.getByRole("textbox", { name: "Policy document" }), JSON.stringify(trust));
    await finish(form);
    await expect(row("Partner")).toContainText("123456789012");
    await go("roles");
    form = await choose(page, "staff", "Edit");
    await form.getByLabel("Longest session").selectOption("8 hours");
    await finish(form);
    await expect(row("staff")).toContainText("8 h");
    await remove("staff");
    await remove("login.test");

    await go("accounts");
    form = await openForm(page, "Create account");
    await form.getByLabel("Name").fill("acme");
    await finish(form);
    if (by === "form") await takeSecret(page);
    form = await choose(page, "acme", "Set quota");
    await form.getByLabel("Size").fill("1.5 GiB");
    await form.getByLabel("Objects").fill("1000");
    await finish(form);
    await expect(row("acme")).toContainText("0% of 1.5 GiB, 1,000 objects");
    await remove("acme");

    await go("encryption");
    form = await openForm(page, "Create KMS key");
    await form.getByLabel("Name").fill("invoices");
    await finish(form);
    await finish(await choose(page, "invoices", "Disable"));
    await expect(row("invoices")).toContainText("Disabled");
    await finish(await openForm(page, "Rotate"));
    await expect(row("Key 2")).toContainText("Current");
  });
}
