// The S3 API, with the signed-in user's rights.
import { errorOf, request } from "./http";
import { parseXML } from "./xml";

export interface S3Request {
  method?: "GET" | "HEAD" | "PUT" | "POST" | "DELETE";
  bucket?: string;
  key?: string;
  /** "" is a subresource without a value, and undefined omits the parameter. */
  query?: Record<string, string | number | undefined>;
  headers?: Record<string, string>;
  body?: BodyInit;
  signal?: AbortSignal;
}

/** The key goes into the query, because browsers normalize paths such as "a/../b". */
export function s3URL({ bucket = "", key, query }: S3Request): string {
  const pairs = Object.entries({ "x-key": key, ...query }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return `s3/${encodeURIComponent(bucket)}${pairs.length > 0 ? "?" : ""}${pairs.join("&")}`;
}

/** The headers that are stored with an object and returned to those who download it. */
export const storedHeaders = [
  "Content-Type",
  "Cache-Control",
  "Content-Disposition",
  "Content-Encoding",
  "Content-Language",
  "Expires",
] as const;

/** Browsers add headers of their own, so a write tells the server which ones it must not store. */
export function s3Headers({ method, key, headers = {} }: S3Request): Record<string, string> {
  if (!key || (method !== "PUT" && method !== "POST")) return headers;
  const given = new Headers(headers);
  return { ...headers, "X-Minikv-Unset": storedHeaders.filter((name) => !given.has(name)).join(",") };
}

export const s3 = (r: S3Request): Promise<Response> =>
  request(s3URL(r), { method: r.method, headers: s3Headers(r), body: r.body, signal: r.signal });

/** Returns the root element of the response. Copies can report a failure with status 200. */
export async function s3XML(r: S3Request): Promise<Element> {
  const response = await s3(r);
  const body = await response.text();
  const root = parseXML(body);
  if (root.localName === "Error") throw errorOf(500, body, (name) => response.headers.get(name));
  return root;
}
