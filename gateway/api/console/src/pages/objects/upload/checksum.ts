import { networkError } from "../../../lib/http";
import type { ChecksumReply, ChecksumRequest } from "./checksum.worker";

let worker: Worker | undefined;
let lastId = 0;
const pending = new Map<number, (reply: ChecksumReply) => void>();

function start(): Worker {
  const started = new Worker(WORKERS.checksum ?? "");
  started.onmessage = ({ data }: MessageEvent<ChecksumReply>) => pending.get(data.id)?.(data);
  started.onerror = () => {
    worker = undefined;
    for (const [id, reply] of pending) reply({ id, error: "WorkerError" });
  };
  return started;
}

/** Returns the CRC32 of a blob in base64, as S3 writes it. */
export async function checksumOf(blob: Blob): Promise<string> {
  const request: ChecksumRequest = { id: ++lastId, blob };
  worker ??= start();
  worker.postMessage(request);
  const reply = await new Promise<ChecksumReply>((resolve) => pending.set(request.id, resolve));
  pending.delete(request.id);
  if ("checksum" in reply) return reply.checksum;
  // The worker's script comes from the server, so this is retried like any lost request.
  if (reply.error === "WorkerError") throw networkError();
  throw new Error(`The browser cannot read the file (${reply.error}). If it has changed or moved, choose it again.`);
}
