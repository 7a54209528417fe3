// The tasks of a new user, in the ways that the console is deployed.
import type { Page } from "@playwright/test";
import { restartAsMinIO, signInWithProvider, test, underName } from "./harness/environments";
import { shareTask, uploadTask } from "./harness/tasks";
import { expect, full, signIn } from "./harness/test";

const week = 7 * 86_400_000;
const asAnn = (page: Page, url: string) => signInWithProvider(page, url, "ann");

interface Environment {
  oidc?: boolean;
  nginx?: boolean;
  named?: boolean;
  nodes?: number;
}

const combined = "by single sign-on, behind nginx, by plain HTTP under a name";
const environments: Record<string, Environment> = {
  [combined]: { oidc: true, nginx: true, named: true },
  "by single sign-on": { oidc: true },
  "behind nginx at /a/b/": { nginx: true },
  "by plain HTTP under a name": { named: true },
  "by single sign-on, with nginx in front of three nodes": { oidc: true, nginx: true, nodes: 3 },
};

for (const [name, { oidc, nginx, named, nodes }] of Object.entries(environments)) {
  test(`share, download a folder and restore a version ${name}`, async ({ page, provider, startStore, startNginx }) => {
    test.skip(!full && name !== combined, "only in the full run");
    const store = await startStore({
      nodes,
      env: oidc ? provider.env : {},
      args: named && !oidc ? ["--console.plaintext"] : [],
    });
    if (oidc) await provider.register(store);
    const direct = nginx ? await startNginx(store) : store.first.consoleURL;
    const end = await shareTask(page, {
      store,
      url: named ? underName(direct) : direct,
      signIn: oidc ? asAnn : signIn,
    });
    expect(Math.abs(end.getTime() - Date.now() - week)).toBeLessThan(120_000);
  });
}

test("an upload survives a reload and a restart at minio server --console-address", async ({ page, startStore }) => {
  test.setTimeout(full ? 1_800_000 : 180_000);
  const store = await startStore();
  const url = await restartAsMinIO(store);
  await page.goto(store.first.s3URL);
  await expect(page).toHaveURL(url);
  // As with MinIO, signing in needs no TLS.
  await uploadTask(page, { store, url: underName(url), signIn }, full);
  await expect(page.getByText("Not encrypted")).toBeVisible();
});

test("an upload through nginx goes on while a node restarts", async ({ page, startStore, startNginx }) => {
  test.skip(!full, "only in the full run");
  const store = await startStore({ nodes: 3 });
  await uploadTask(page, { store, url: await startNginx(store), signIn });
});
