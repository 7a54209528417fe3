import { addUser, expect, shownCommand, signIn, test } from "./harness/test";

test("follow, filter and pause requests, and reconnect after a restart", async ({ page, startStore }) => {
  const store = await startStore();
  await store.s3("PUT", "traced");
  const as = await addUser(store, "ann", [{ Sid: "NoUploads", Effect: "Deny", Action: "s3:PutObject", Resource: "*" }]);
  await signIn(page, `${store.first.consoleURL}#/requests?bucket=traced`);
  const table = page.getByRole("table", { name: "Requests" });
  await expect(page.getByText("Nothing matches the filter")).toBeVisible();

  await store.s3Request("PUT", "traced", "<b>bold</b>", { as });
  await expect(table).toContainText("traced/<b>bold</b>");
  await expect(table).toContainText("denied by statement NoUploads of policy ann/own");

  await page.getByRole("button", { name: "Pause" }).click();
  await store.s3("PUT", "traced", "while-paused");
  await page.getByRole("button", { name: "Show command" }).click();
  const command = await page.getByRole("dialog").locator("pre").textContent();
  expect(await store.run(`${command} --no-follow`)).toContain("NoUploads");
  await page.keyboard.press("Escape");
  await expect(table).not.toContainText("while-paused");
  await page.getByRole("button", { name: "Resume" }).click();
  await expect(table).toContainText("while-paused");

  await page.getByLabel("Caller").fill("ann");
  await expect(table.getByRole("row")).toHaveCount(2);
  await table.getByRole("button", { name: "PutObject" }).click();
  await expect(page.locator(".drawer")).toContainText(as.accessKey);
  await page.keyboard.press("Escape");

  await store.first.kill();
  await expect(page.getByText("Disconnected")).toBeVisible();
  await store.first.start();
  await expect(page.getByText("Live", { exact: true })).toBeVisible();

  await page.getByRole("link", { name: "Top", exact: true }).click();
  await expect(async () => {
    await store.s3Request("GET", "traced", "missing", { as });
    await expect(page.getByRole("table", { name: "By caller" })).toContainText("user/ann", { timeout: 300 });
  }).toPass({ intervals: [0] });
});

test("follow the log and change its level", async ({ page, store }) => {
  await signIn(page, `${store.first.consoleURL}#/log`);
  const log = page.getByRole("list", { name: "Log lines" });
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Change level" }).click();
  expect(await shownCommand(dialog)).toContain("minikv log level debug --for 10m");
  await dialog.getByRole("button", { name: "Change level" }).click();
  await expect(page.getByText("The level is debug until")).toBeVisible();

  await page.getByLabel("Request lines").check();
  await page.getByLabel("Search the log").fill("/health/live");
  await fetch(`${store.first.restURL}/health/live`);
  await expect(log.getByRole("listitem")).toHaveText([/debug.*path=\/health\/live/]);

  await page.getByRole("button", { name: "Reset" }).click();
  await dialog.getByRole("button", { name: "Reset level" }).click();
  await expect(page.getByText("The level is debug until")).toHaveCount(0);
  expect(await store.run("minikv log level")).not.toContain("debug");
});

test("a user sees only the live pages that a policy allows", async ({ page, store }) => {
  const as = await addUser(store, "log-reader", [{ Effect: "Allow", Action: "admin:ConsoleLog", Resource: "*" }]);
  await signIn(page, `${store.first.consoleURL}#/requests`, as);
  await expect(page.getByText("a policy that allows admin:ServerTrace")).toBeVisible();
  await expect(page.getByRole("link", { name: "Requests" })).toHaveCount(0);
  await page.getByRole("link", { name: "Log", exact: true }).click();
  await expect(page.getByRole("list", { name: "Log lines" })).toContainText("ready");
  await expect(page.getByRole("button", { name: "Change level" })).toBeDisabled();
});
