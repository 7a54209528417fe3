// Runs the real binary, as one process or as a cluster, on loopback.
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { expect } from "@playwright/test";
import { AwsClient } from "aws4fetch";

export const binary = path.resolve(process.env.MINIKV_BIN ?? "../../bin/minikv");

export interface Credentials {
  accessKey: string;
  secretKey: string;
}

export const root: Credentials = { accessKey: "admin", secretKey: "console-test-secret" };

const taken = new Set<number>();

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

/** Returns a free port below those that the Go tests use. The port after it is free too. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = 2 * randomInt(3500, 4500);
    if (taken.has(port)) continue;
    taken.add(port);
    if ((await isFree(port)) && (await isFree(port + 1))) return port;
  }
}

export class Node {
  private child?: ChildProcess;
  program = binary;
  args: string[] = [];
  readonly s3URL: string;
  readonly restURL: string;
  readonly rpc: string;

  constructor(
    readonly name: string,
    readonly dir: string,
    readonly env: Record<string, string>,
    ports: number[],
  ) {
    this.s3URL = `http://127.0.0.1:${ports[0]}`;
    this.restURL = `http://127.0.0.1:${ports[1]}`;
    this.rpc = `127.0.0.1:${ports[2]}`;
  }

  get consoleURL(): string {
    return `${this.restURL}/console/`;
  }

  get log(): string {
    return readFileSync(`${this.dir}.log`, "utf8");
  }

  /** Starts the process, and waits until it is ready. */
  async start(): Promise<void> {
    const log = openSync(`${this.dir}.log`, "a");
    const child = spawn(this.program, this.args, { env: this.env, stdio: ["ignore", log, log] });
    this.child = child;
    closeSync(log);
    const ready = async () => {
      const response = await fetch(`${this.restURL}/health/ready`).catch(() => undefined);
      return child.exitCode !== null || response?.ok;
    };
    await expect.poll(ready, { timeout: 90_000, intervals: [50] }).toBe(true);
    if (child.exitCode !== null) throw new Error(`${this.name} exited:\n${this.log}`);
  }

  signal(name: NodeJS.Signals): void {
    this.child?.kill(name);
  }

  async kill(): Promise<void> {
    if (this.child?.exitCode === null && this.child.kill("SIGKILL")) await once(this.child, "exit");
    this.child = undefined;
  }
}

export interface StoreOptions {
  /** The number of nodes; more than one form a cluster. */
  nodes?: number;
  /** The number of data directories of each node. The second is the node's dir with "-disk2". */
  disks?: number;
  args?: string[];
  env?: Record<string, string>;
}

interface S3Options {
  query?: string;
  headers?: Record<string, string>;
  body?: BodyInit;
  as?: Credentials;
}

export class Store {
  readonly nodes: Node[] = [];
  readonly dir = mkdtempSync(path.join(tmpdir(), "minikv-console-"));

  private constructor(private readonly options: StoreOptions) {
    mkdirSync(path.join(this.dir, "bin"));
    symlinkSync(binary, path.join(this.dir, "bin", "minikv"));
  }

  static async start(options: StoreOptions = {}): Promise<Store> {
    const store = new Store(options);
    const count = options.nodes ?? 1;
    for (let i = 0; i < count; i++) await store.newNode();
    const members = store.nodes.map((node) => `${node.name}=${node.rpc}`).join(",");
    if (count > 1) for (const node of store.nodes) store.cluster(node, "--cluster", members);
    await Promise.all(store.nodes.map((node) => node.start())).catch(async (error) => {
      await store.stop();
      throw error;
    });
    return store;
  }

  private async newNode(): Promise<Node> {
    const name = `node-${this.nodes.length + 1}`;
    const env = {
      MINIKV_ROOT_USER: root.accessKey,
      MINIKV_ROOT_PASSWORD: root.secretKey,
      ...(process.env.MINIKV_CONSOLE_DIR ? { MINIKV_CONSOLE_DIR: process.env.MINIKV_CONSOLE_DIR } : {}),
      ...this.options.env,
    };
    const node = new Node(name, path.join(this.dir, name), env, [await freePort(), await freePort(), await freePort()]);
    node.args = ["serve", "--s3", new URL(node.s3URL).host, "--rest", new URL(node.restURL).host];
    const { disks } = this.options;
    const dirs = disks ? Array.from({ length: disks }, (_, i) => `${node.dir}-disk${i + 1}`) : [node.dir];
    node.args.push(...dirs.flatMap((dir) => ["--data", dir]), ...(disks ? ["--disks.shared"] : []));
    node.args.push(...(this.options.args ?? []));
    this.nodes.push(node);
    return node;
  }

  private cluster(node: Node, ...args: string[]): void {
    node.env.MINIKV_CLUSTER_SECRET = "a-secret-of-the-console-tests-only";
    node.args.push("--node", node.name, "--zone", `rack-${this.nodes.indexOf(node) + 1}`, ...args);
  }

  /** Starts another node, which joins the cluster. */
  async addNode(): Promise<Node> {
    const members = this.nodes.map((node) => node.rpc).join(",");
    const node = await this.newNode();
    this.cluster(node, "--roles", "gateway,volume", "--rpc", node.rpc, "--join", members);
    await node.start();
    return node;
  }

  get first(): Node {
    return this.nodes[0] as Node;
  }

  /** Sends a signed S3 request, by default as root. URLs cannot express keys with "." or ".." segments. */
  s3Request(
    method: string,
    bucket: string,
    key = "",
    { query, as = root, ...init }: S3Options = {},
  ): Promise<Response> {
    const client = new AwsClient({
      accessKeyId: as.accessKey,
      secretAccessKey: as.secretKey,
      service: "s3",
      region: "us-east-1",
      retries: 0,
    });
    const target = key ? `${bucket}/${key.split("/").map(encodeURIComponent).join("/")}` : bucket;
    return client.fetch(`${this.first.s3URL}/${target}${query ? `?${query}` : ""}`, { method, ...init });
  }

  /** Like s3Request, but returns the body, and throws unless the request succeeds. */
  async s3(method: string, bucket: string, key = "", options: S3Options = {}): Promise<string> {
    const response = await this.s3Request(method, bucket, key, options);
    const body = await response.text();
    if (!response.ok) throw new Error(`${method} ${bucket}/${key}: ${response.status} ${body}`);
    return body;
  }

  /** Calls an operation of the admin API as root. */
  async admin<T = unknown>(name: string, body: object = {}): Promise<T> {
    const response = await fetch(`${this.first.restURL}/admin/v1/${name}`, {
      method: "POST",
      headers: { Authorization: `Basic ${btoa(`${root.accessKey}:${root.secretKey}`)}` },
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(`${name}: ${response.status} ${await response.text()}`);
    return (await response.json()) as T;
  }

  /** Runs a command that the console showed, with minikv and aws in PATH, and returns its output. */
  async run(command: string, as = root): Promise<string> {
    const env = {
      PATH: `${this.dir}/bin:/usr/local/bin:/usr/bin:/bin`,
      HOME: this.dir,
      LANG: "C.UTF-8",
      MINIKV_ENDPOINT: this.first.restURL,
      MINIKV_ACCESS_KEY: as.accessKey,
      MINIKV_SECRET_KEY: as.secretKey,
      AWS_ACCESS_KEY_ID: as.accessKey,
      AWS_SECRET_ACCESS_KEY: as.secretKey,
      AWS_DEFAULT_REGION: "us-east-1",
      AWS_EC2_METADATA_DISABLED: "true",
    };
    return (await promisify(execFile)("bash", ["-ec", command], { cwd: this.dir, env, maxBuffer: 1 << 28 })).stdout;
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    rmSync(this.dir, { recursive: true, force: true });
  }
}
