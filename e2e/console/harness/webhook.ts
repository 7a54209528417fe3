// A webhook on loopback that records events, and can refuse them.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

export class Webhook {
  readonly bodies: string[] = [];
  status = 204;
  private readonly server = createServer(async (request, response) => {
    const body = await text(request).catch(() => "");
    if (this.status < 300) this.bodies.push(body);
    response.writeHead(this.status).end();
  });

  static async start(): Promise<Webhook> {
    const hook = new Webhook();
    await once(hook.server.listen(0, "127.0.0.1").unref(), "listening");
    return hook;
  }

  /** The environment of a store that has this webhook as the target "uploads", and may call loopback. */
  get env(): Record<string, string> {
    const url = `http://127.0.0.1:${(this.server.address() as AddressInfo).port}/events`;
    return {
      MINIKV_NOTIFY_TARGETS: JSON.stringify([{ name: "uploads", type: "webhook", url }]),
      MINIKV_REACH_ALLOW: "127.0.0.1/32",
    };
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }
}
