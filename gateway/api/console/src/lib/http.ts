// Requests to the console's server, with the proof of the sign-in, and their errors.
import { signal } from "@preact/signals";
import { parseXML, text } from "./xml";

/** A failed request. The status is 0 if there was no response. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    readonly requestId = "",
  ) {
    super(message);
  }
}

export const isDenied = (error: unknown): boolean => error instanceof ApiError && error.status === 403;
export const isNotFound = (error: unknown): boolean => error instanceof ApiError && error.status === 404;
export const isOffline = (error: unknown): boolean => error instanceof ApiError && error.status === 0;
export const isAborted = (error: unknown): boolean => error instanceof DOMException && error.name === "AbortError";
export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** Consoles of several stores can share an origin, so local storage is divided by path. */
export const storageKey = (name: string): string => `minikv:${location.pathname}:${name}`;

/** The random value that the session cookie is bound to. Other origins cannot read or send it. */
export function proof(): string {
  let value = localStorage.getItem(storageKey("proof"));
  if (!value) {
    value = Array.from(crypto.getRandomValues(new Uint8Array(32)), (b) => b.toString(16).padStart(2, "0")).join("");
    localStorage.setItem(storageKey("proof"), value);
  }
  return value;
}

export const proofHeader = "X-Minikv-Proof";

/** The requests that wait for the user to sign in again. The frame shows a dialog while there are any. */
export const awaitingSignIn = signal<(() => void)[]>([]);

/** Resolves when the user has signed in again. */
export function signInAgain(): Promise<void> {
  return new Promise((resume) => {
    awaitingSignIn.value = [...awaitingSignIn.value, resume];
  });
}

/** Reads the error of a response, which is JSON, S3's XML, or a page of a proxy. */
export function errorOf(status: number, body: string, header: (name: string) => string | null): ApiError {
  const id = header("x-amz-request-id") ?? "";
  try {
    if (body.startsWith("{")) {
      const e = JSON.parse(body) as { code?: string; message?: string; request_id?: string };
      if (e.code) return new ApiError(status, e.code, e.message ?? e.code, e.request_id ?? id);
    } else if (body.includes("<Error")) {
      const e = parseXML(body);
      return new ApiError(status, text(e, "Code"), text(e, "Message"), id);
    }
  } catch {
    // The body is not from minikv; the status is all that is known.
  }
  const known: Record<number, string> = {
    403: "Access denied.",
    404: "Not found.",
    413: "The request is larger than a proxy in front of minikv allows. Raise the proxy's body size limit.",
    502: "A proxy cannot reach minikv.",
    504: "A proxy timed out while it waited for minikv.",
  };
  const code = header("x-minio-error-code") ?? `HTTP ${status}`;
  return new ApiError(status, code, known[status] ?? `The server responded with status ${status}.`, id);
}

export const networkError = (): ApiError =>
  new ApiError(0, "NetworkError", "The connection to the server failed. Check that it is running and reachable.");

/** Sends one request, and throws an ApiError unless it succeeds. */
export async function send(url: string, init: RequestInit = {}): Promise<Response> {
  const headers = new Headers(init.headers);
  headers.set(proofHeader, proof());
  let response: Response;
  try {
    response = await fetch(url, { ...init, headers, cache: "no-store" });
  } catch (error) {
    throw isAborted(error) ? error : networkError();
  }
  if (response.ok) return response;
  throw errorOf(response.status, await response.text(), (name) => response.headers.get(name));
}

/** Like send, but if the session has ended it waits for a new sign-in and repeats the request. */
export async function request(url: string, init: RequestInit = {}): Promise<Response> {
  for (;;) {
    try {
      return await send(url, init);
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 401) throw error;
      await signInAgain();
    }
  }
}

export const jsonBody = (value: unknown, signal?: AbortSignal): RequestInit => ({
  method: "POST",
  headers: { "Content-Type": "application/json" },
  body: JSON.stringify(value),
  signal,
});

/** Posts JSON and returns the JSON of the response. */
export async function post<T>(url: string, body: unknown, signal?: AbortSignal): Promise<T> {
  return (await (await request(url, jsonBody(body, signal))).json()) as T;
}
