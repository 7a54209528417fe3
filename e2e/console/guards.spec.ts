// Stored content must not run in the console's origin, and other origins must not use a session.
import type { Page } from "@playwright/test";
import { underName } from "./harness/environments";
import { root, type Store } from "./harness/store";
import { expect, signIn, test } from "./harness/test";

const script = `<script>console.log("stored script ran")</script>`;
const html = `<!doctype html><h1>stored page</h1>${script}`;
const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9">${script}<rect width="9" height="9"/></svg>`;

/** Returns a list that gets the URL of each page in which the stored script runs. */
function watchStoredScripts(page: Page): string[] {
  const ran: string[] = [];
  page.context().on("console", (message) => {
    if (message.text() === "stored script ran") ran.push(message.location().url);
  });
  return ran;
}

const proofOf = (page: Page): Promise<string> =>
  page.evaluate(() => Object.entries(localStorage).find(([name]) => name.endsWith("proof"))?.[1]);

/** Returns the URL of a ticket, or undefined if the server refuses it. */
async function ticket(page: Page, bucket: string, key: string, mode: string): Promise<string | undefined> {
  const init = {
    method: "POST",
    headers: { "X-Minikv-Proof": await proofOf(page) },
    body: JSON.stringify({ bucket, key, mode }),
  };
  const { url } = await page.evaluate(async (init) => (await fetch("ticket", init)).json(), init);
  return url && new URL(url, page.url()).href;
}

/** Opens a URL and waits until it has loaded or has become a download. */
async function visit(page: Page, url: string): Promise<"shown" | "saved"> {
  try {
    await page.goto(url);
    return "shown";
  } catch (error) {
    expect(String(error)).toMatch(/Download is starting|ERR_ABORTED/);
    return "saved";
  }
}

async function publicBucket(store: Store, bucket: string): Promise<void> {
  const Statement = { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: `arn:aws:s3:::${bucket}/*` };
  await store.s3("PUT", bucket);
  await store.s3("PUT", bucket, "", { query: "policy", body: JSON.stringify({ Statement }) });
}

test("stored HTML and SVG run nothing, under any name and type", async ({ page, context, store, violations }) => {
  const ran = watchStoredScripts(page);
  await publicBucket(store, "guard-types");
  await signIn(page, `${store.first.consoleURL}#/buckets`);
  const tab = await context.newPage();
  for (const [key, type, body, shown] of [
    ["page.html", "text/html", html, undefined],
    ["page.pdf", "text/html", html, "shown"],
    ["page.png", "text/html", html, "shown"],
    ["image.svg", "image/svg+xml", svg, "saved"],
    ["image.png", "image/svg+xml", svg, "saved"],
    ["image.pdf", "application/pdf", svg, "shown"],
  ] as const) {
    await store.s3("PUT", "guard-types", key, {
      body,
      headers: { "Content-Type": type, "Content-Disposition": "inline" },
    });
    const url = await ticket(page, "guard-types", key, "show");
    expect(url && (await visit(tab, url)), key).toBe(shown);
    expect(await visit(tab, (await ticket(page, "guard-types", key, "save")) ?? ""), key).toBe("saved");
  }
  expect(ran).toEqual([]);
  // The policy of objects also blocks the styles with which the browser centers an image in a tab.
  violations.push(...violations.splice(0).filter((text) => !/inline style.*default-src 'none'/.test(text)));

  // The test would notice: at the S3 port, which is another origin, the script does run.
  await tab.goto(`${store.first.s3URL}/guard-types/page.html`);
  await expect.poll(() => ran).toEqual([tab.url()]);
});

test("objects of the REST API run nothing, although it shares the origin", async ({ browser, store }) => {
  const context = await browser.newContext({ httpCredentials: { username: root.accessKey, password: root.secretKey } });
  const page = await context.newPage();
  const ran = watchStoredScripts(page);
  const put = (key: string, type: string, body: string) =>
    store.s3("PUT", "minikv", key, { body, headers: { "Content-Type": type } });
  await put("guard.html", "text/html", html);
  await put("guard.svg", "image/svg+xml", svg);
  await put("guard.js", "text/javascript", `console.log("stored script ran")`);
  for (const key of ["guard.html", "guard.svg"]) {
    await page.goto(`${store.first.restURL}/${key}`);
    expect(await page.evaluate(() => origin)).toBe("null");
  }

  // Markup that got into the page could not load a stored script either.
  await page.goto(store.first.consoleURL);
  const blocked = page.waitForEvent("console", (message) => /guard\.js.*Content.Security.Policy/s.test(message.text()));
  await page.evaluate(() => {
    document.body.append(
      Object.assign(document.createElement("iframe"), { srcdoc: `<script src="/guard.js"></script>` }),
    );
  });
  await blocked;
  expect(ran).toEqual([]);
  await context.close();
});

// Without TLS and localhost, the browser sends no Sec-Fetch-Site.
for (const [where, at] of [
  ["localhost", (url: string) => url],
  ["another name", underName],
] as const) {
  test(`a page of the S3 port changes and reads nothing, at ${where}`, async ({ page, context, startStore }) => {
    const store = await startStore({ args: ["--console.plaintext"] });
    const base = at(store.first.consoleURL);
    await publicBucket(store, "site");
    await store.s3("PUT", "site", "page.html", {
      body: "<h1>A stored page</h1>",
      headers: { "Content-Type": "text/html" },
    });
    await store.s3("PUT", "site", "image.svg", { body: svg });
    await signIn(page, `${base}#/buckets`);
    // The page even gets what it could never learn: the proof and a ticket.
    const known = { base, proof: await proofOf(page), image: (await ticket(page, "site", "image.svg", "show")) ?? "" };
    const loads = (src: string) =>
      Object.assign(new Image(), { src })
        .decode()
        .then(
          () => true,
          () => false,
        );
    expect(await page.evaluate(loads, known.image)).toBe(true);

    const stored = await context.newPage();
    await stored.goto(at(`${store.first.s3URL}/site/page.html`));
    expect(await stored.evaluate(loads, known.image)).toBe(false);
    const readable = await stored.evaluate(async ({ base, proof, image }) => {
      const headers = { "X-Minikv-Proof": proof };
      const user = { method: "POST", body: `{"UserName":"intruder"}` };
      const attempts: [string, RequestInit][] = [
        [`${base}api/iam/CreateUser`, { ...user, mode: "no-cors" }],
        [`${base}api/iam/CreateUser`, { ...user, headers }],
        [`${base}../admin/v1/iam/CreateUser`, { ...user, mode: "no-cors" }],
        [
          `${base}s3/site?delete`,
          { method: "POST", mode: "no-cors", body: "<Delete><Object><Key>image.svg</Key></Object></Delete>" },
        ],
        [`${base}s3/site?x-key=image.svg`, { method: "DELETE", headers }],
        [`${base}session`, { method: "DELETE", headers }],
        [`${base}s3/`, {}],
        [image, {}],
      ];
      const results = attempts.map(([url, init]) =>
        fetch(url, { ...init, credentials: "include" }).catch(() => undefined),
      );
      return (await Promise.all(results)).filter((response) => response?.ok).map((response) => response?.url);
    }, known);
    expect(readable).toEqual([]);
    expect(await store.admin("iam/ListUsers")).toMatchObject({ Users: [] });
    expect(await page.evaluate(loads, `${known.image}&again`)).toBe(true);
  });
}
