// Sends the bodies of uploads. It uses XMLHttpRequest, because fetch does not report progress.

import { bytes } from "../../../lib/format";
import { ApiError, errorOf, proof, proofHeader, send as sendOnce, signInAgain } from "../../../lib/http";
import { type S3Request, s3Headers, s3URL } from "../../../lib/s3";
import { hasStatus } from "../store";

/** Browsers open six connections to a server, and the pages need two. */
export const connections = 4;

/** A connection that makes no progress for this long is given up. */
const stallMilliseconds = 120_000;

interface Put extends S3Request {
  body: Blob;
  signal: AbortSignal;
  progress(bytes: number): void;
}

let free = connections;
const queue: (() => void)[] = [];
let sent = 0;

/** All bytes that went over the network, from which the speed follows. */
export const bytesSent = (): number => sent;

/** Sends a PUT when a connection is free, and returns the ETag. */
export async function send(put: Put): Promise<string> {
  if (free > 0) free--;
  else await new Promise<void>((resolve) => queue.push(resolve));
  try {
    for (;;) {
      put.signal.throwIfAborted();
      try {
        return await exchange(put);
      } catch (error) {
        if (!hasStatus(error, 401)) throw error;
        await signInAgain();
      }
    }
  } finally {
    const next = queue.shift();
    if (next) next();
    else free++;
  }
}

function exchange(put: Put): Promise<string> {
  const { body, signal } = put;
  const request = new XMLHttpRequest();
  let loaded = 0;
  let watchdog: ReturnType<typeof setTimeout> | undefined;
  const advance = (to: number) => {
    sent += to - loaded;
    loaded = to;
    put.progress(to);
    clearTimeout(watchdog);
    watchdog = setTimeout(() => request.abort(), stallMilliseconds);
  };
  // Once the body is out, the store may keep it. Waiting for the response tells whether it did.
  const abort = () => loaded < body.size && request.abort();
  return new Promise((resolve, reject) => {
    request.open("PUT", s3URL(put));
    for (const [name, value] of Object.entries({ ...s3Headers({ ...put, method: "PUT" }), [proofHeader]: proof() })) {
      request.setRequestHeader(name, value);
    }
    request.upload.onprogress = (event) => advance(event.loaded);
    request.onloadend = () => {
      clearTimeout(watchdog);
      signal.removeEventListener("abort", abort);
      if (request.status === 200) resolve(request.getResponseHeader("ETag") ?? "");
      else reject(signal.aborted ? signal.reason : failureOf(request, body.size));
    };
    signal.addEventListener("abort", abort);
    request.send(body);
    advance(0);
  });
}

function failureOf(request: XMLHttpRequest, size: number): ApiError {
  const remedy = `body size limit (client_max_body_size in nginx) to at least ${bytes(Math.max(size, 16 << 20))}.`;
  if (request.status === 413) {
    return new ApiError(413, "HTTP 413", `A proxy refused a request of ${bytes(size)}. Raise its ${remedy}`);
  }
  if (request.status === 0) {
    const message = `The connection broke during a request of ${bytes(size)}. If there is a proxy, raise its ${remedy}`;
    return new ApiError(0, "NetworkError", message);
  }
  return errorOf(request.status, request.responseText, (name) => request.getResponseHeader(name));
}

/** Distinguishes a server that is away from one that breaks off a particular request. */
export function serverAnswers(): Promise<boolean> {
  return sendOnce("session", { signal: AbortSignal.timeout(10_000) }).then(
    () => true,
    () => false,
  );
}
