// Fixtures for the ways in which the console is deployed.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { Page } from "@playwright/test";
import { Provider } from "./provider";
import { binary, freePort, type Store } from "./store";
import { test as base, expect } from "./test";

interface Fixtures {
  provider: Provider;
  /** Starts nginx with the location of the console's guide, at /a/b/, and returns the console's URL. */
  startNginx: (store: Store) => Promise<string>;
}

async function waitFor(url: string): Promise<void> {
  await expect.poll(async () => (await fetch(url).catch(() => undefined))?.ok).toBe(true);
}

function nginxConfig(port: number, store: Store): string {
  const guide = readFileSync("../../docs/guides/console.md", "utf8");
  const location = (/```nginx\n(.*?)```/s.exec(guide)?.[1] ?? "")
    .replace("/storage/", "/a/b/")
    .replace("127.0.0.1:5000", "gateways");
  const temporary = ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"].map((kind) => `${kind}_temp_path temp;`);
  const servers = store.nodes.map((node) => `server ${new URL(node.restURL).host};`);
  return `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(" ")}
      upstream gateways { ${servers.join(" ")} }
      server { listen 127.0.0.1:${port}; ${location} }
    }`;
}

export const test = base.extend<Fixtures>({
  provider: async ({}, use) => {
    const provider = await Provider.start();
    await use(provider);
    provider.stop();
  },
  startNginx: async ({}, use) => {
    let nginx: ChildProcess | undefined;
    await use(async (store) => {
      const port = await freePort();
      writeFileSync(path.join(store.dir, "nginx.conf"), nginxConfig(port, store));
      nginx = spawn("nginx", ["-p", store.dir, "-c", "nginx.conf", "-e", "stderr"], {
        env: { PATH: `${process.env.PATH}:/usr/sbin` },
        stdio: ["ignore", "ignore", "inherit"],
      });
      await once(nginx, "spawn");
      await waitFor(`http://127.0.0.1:${port}/a/b/`);
      return `http://127.0.0.1:${port}/a/b/`;
    });
    if (nginx?.kill()) await once(nginx, "exit");
  },
});

/** Returns a URL with a name that is not localhost, so that the page is not a secure context. */
export const underName = (url: string): string => url.replace("127.0.0.1", "store.test");

/** Restarts a store of one process as `minio server --console-address`, and returns the console's URL. */
export async function restartAsMinIO(store: Store): Promise<string> {
  const node = store.first;
  const address = `127.0.0.1:${await freePort()}`;
  await node.kill();
  node.program = path.join(store.dir, "bin", "minio");
  symlinkSync(binary, node.program);
  node.args = ["server", `${node.dir}-minio`, "--address", new URL(node.s3URL).host, "--console-address", address];
  node.env.MINIO_ROOT_USER = node.env.MINIKV_ROOT_USER ?? "";
  node.env.MINIO_ROOT_PASSWORD = node.env.MINIKV_ROOT_PASSWORD ?? "";
  delete node.env.MINIKV_ROOT_USER;
  delete node.env.MINIKV_ROOT_PASSWORD;
  node.env.MINIKV_REST = new URL(node.restURL).host;
  node.env.HOME = store.dir;
  await node.start();
  return `http://${address}/`;
}

/** Opens an address of the console and signs in at the provider as one of its people. */
export async function signInWithProvider(page: Page, url: string, person: string): Promise<void> {
  await page.goto(url);
  await page.getByRole("button", { name: "Sign in with Example ID" }).click();
  await page.getByRole("button", { name: person }).click();
}
