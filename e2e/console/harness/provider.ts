// An OpenID Connect provider on loopback, with a sign-in page that has a button for each person.
import { createHash, generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { Store } from "./store";

const people: Record<string, string[]> = { ann: ["staff", "storage-admins"], bob: ["staff"], eve: ["guests"] };
const client = { id: "minikv-console", secret: "a-client-secret" };

export class Provider {
  private readonly keys = generateKeyPairSync("rsa", { modulusLength: 2048 });
  private readonly grants = new Map<string, URLSearchParams>();
  private readonly server = createServer((request, response) => void this.serve(request, response));

  static async start(): Promise<Provider> {
    const provider = new Provider();
    await once(provider.server.listen(0, "127.0.0.1"), "listening");
    return provider;
  }

  private get host(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  get issuer(): string {
    return `http://${this.host}`;
  }

  /** The settings of a gateway that uses this provider. */
  get env(): Record<string, string> {
    return {
      MINIKV_CONSOLE_OIDC_ISSUER: this.issuer,
      MINIKV_CONSOLE_OIDC_CLIENT_ID: client.id,
      MINIKV_CONSOLE_OIDC_CLIENT_SECRET: client.secret,
      MINIKV_CONSOLE_OIDC_LABEL: "Example ID",
      MINIKV_REACH_ALLOW: "127.0.0.1",
    };
  }

  /** Registers the provider, and creates the roles admins and readers. */
  async register(store: Store): Promise<void> {
    const { OpenIDConnectProviderArn: Federated } = await store.admin<{ OpenIDConnectProviderArn: string }>(
      "iam/CreateOpenIDConnectProvider",
      { Url: this.issuer, ClientIDList: [client.id] },
    );
    for (const [RoleName, group, policy] of [
      ["admins", "storage-admins", "AdministratorAccess"],
      ["readers", "staff", "AmazonS3ReadOnlyAccess"],
    ]) {
      const Statement = {
        Effect: "Allow",
        Action: "sts:AssumeRoleWithWebIdentity",
        Principal: { Federated },
        Condition: { "ForAnyValue:StringEquals": { [`${this.host}:groups`]: group } },
      };
      const AssumeRolePolicyDocument = JSON.stringify({ Version: "2012-10-17", Statement });
      await store.admin("iam/CreateRole", { RoleName, AssumeRolePolicyDocument });
      await store.admin("iam/AttachRolePolicy", { RoleName, PolicyArn: `arn:aws:iam::aws:policy/${policy}` });
    }
  }

  private async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams: query } = new URL(request.url ?? "", this.issuer);
    const form = new URLSearchParams(await text(request));
    const json = (value: object, status = 200) => void response.writeHead(status).end(JSON.stringify(value));
    switch (`${request.method} ${pathname}`) {
      case "GET /.well-known/openid-configuration":
        return json({
          issuer: this.issuer,
          authorization_endpoint: `${this.issuer}/authorize`,
          token_endpoint: `${this.issuer}/token`,
          jwks_uri: `${this.issuer}/keys`,
        });
      case "GET /keys":
        return json({ keys: [this.keys.publicKey.export({ format: "jwk" })] });
      case "GET /authorize": {
        const buttons = Object.keys(people).map((name) => `<button name="person" value="${name}">${name}</button>`);
        response.writeHead(200, { "Content-Type": "text/html" }).end(`<form method="post">${buttons.join("")}</form>`);
        return;
      }
      case "POST /authorize": {
        const code = randomUUID();
        query.set("person", form.get("person") ?? "");
        this.grants.set(code, query);
        const back = new URLSearchParams({ code, state: query.get("state") ?? "" });
        response.writeHead(303, { Location: `${query.get("redirect_uri")}?${back}` }).end();
        return;
      }
      case "POST /token": {
        const id_token = this.redeem(form, request.headers.authorization);
        return id_token ? json({ id_token }) : json({ error: "invalid_grant" }, 400);
      }
      default:
        return json({}, 404);
    }
  }

  private redeem(form: URLSearchParams, authorization?: string): string | undefined {
    const code = form.get("code") ?? "";
    const grant = this.grants.get(code);
    this.grants.delete(code);
    const challenge = createHash("sha256")
      .update(form.get("code_verifier") ?? "")
      .digest("base64url");
    if (
      authorization !== `Basic ${btoa(`${client.id}:${client.secret}`)}` ||
      grant?.get("code_challenge") !== challenge ||
      grant.get("redirect_uri") !== form.get("redirect_uri")
    ) {
      return undefined;
    }
    const person = grant.get("person") ?? "";
    const claims = {
      iss: this.issuer,
      aud: client.id,
      sub: `id-of-${person}`,
      exp: Math.floor(Date.now() / 1000) + 300,
      nonce: grant.get("nonce"),
      email: `${person}@example.org`,
      email_verified: true,
      groups: people[person],
    };
    const signed = [{ alg: "RS256" }, claims]
      .map((v) => Buffer.from(JSON.stringify(v)).toString("base64url"))
      .join(".");
    return `${signed}.${sign("sha256", Buffer.from(signed), this.keys.privateKey).toString("base64url")}`;
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }
}
