// A real OpenLDAP server on loopback, with the entries that the Go tests use.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect } from "@playwright/test";
import { freePort } from "./store";

export const devGroup = "cn=Dev,ou=Groups,dc=example,dc=org";

const accepts = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = connect(port, "127.0.0.1", () => socket.end(() => resolve(true)));
    socket.on("error", () => resolve(false));
  });

export class Directory {
  private constructor(
    private readonly dir: string,
    private readonly server: ChildProcess,
    /** The settings of a store that uses this directory. */
    readonly env: Record<string, string>,
  ) {}

  static async start(): Promise<Directory> {
    const cwd = mkdtempSync(path.join(tmpdir(), "minikv-ldap-"));
    // Run a copy, because AppArmor confines the installed program to the system's own database.
    const slapd = path.join(cwd, "slapd");
    copyFileSync("/usr/sbin/slapd", slapd);
    const config = ["-f", path.resolve("../harness/testdata/slapd.conf")];
    execFileSync(slapd, ["-T", "add", ...config, "-l", path.resolve("../harness/testdata/directory.ldif")], { cwd });
    const port = await freePort();
    const server = spawn(slapd, ["-d", "0", ...config, "-h", `ldap://127.0.0.1:${port}`], { cwd, stdio: "ignore" });
    await expect.poll(() => accepts(port)).toBe(true);
    return new Directory(cwd, server, {
      MINIKV_LDAP_ADDRESS: `127.0.0.1:${port}`,
      MINIKV_LDAP_TLS: "off",
      MINIKV_LDAP_USER_BASE: "ou=People,dc=example,dc=org",
      MINIKV_LDAP_GROUP_BASE: "ou=Groups,dc=example,dc=org",
      MINIKV_LDAP_GROUP_FILTER: "(member=%d)",
    });
  }

  stop(): void {
    this.server.kill("SIGKILL");
    rmSync(this.dir, { recursive: true, force: true });
  }
}
