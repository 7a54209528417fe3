// The S3 listings and object operations that several parts of these pages use.

import { ApiError } from "../../lib/http";
import { s3, s3XML, storedHeaders } from "../../lib/s3";
import { children, text, toXML } from "../../lib/xml";
import type { Pair } from "../../ui/Field";
import { compareKeys } from "./keys";

export interface ObjectRef {
  bucket: string;
  key: string;
  versionId?: string;
}

/** A row of a listing: an object, one of its versions, a folder, or a marker for a deleted object. */
export interface Entry {
  kind: "object" | "marker" | "folder";
  key: string;
  size: number;
  /** Milliseconds since 1970; 0 for a folder. */
  modified: number;
  versionId?: string;
  latest?: boolean;
  /** Set for a folder that has only deleted objects. */
  emptied?: boolean;
  /** For a deleted object: where its last content can be read, and who deleted it, if that is known. */
  last?: ObjectRef;
  by?: string;
}

export interface Page {
  entries: Entry[];
  truncated: boolean;
  /** The last key or folder that the page covers; "" if there is none. */
  last: string;
  /** Why the page lacks the objects that soft delete keeps. */
  omitted?: unknown;
}

export interface ListRequest {
  bucket: string;
  prefix: string;
  delimiter?: "/";
  after?: string;
  limit?: number;
  signal?: AbortSignal;
}

const entryKinds: Record<string, Entry["kind"]> = {
  Contents: "object",
  Version: "object",
  DeleteMarker: "marker",
  CommonPrefixes: "folder",
};

/** Visits each element once, because this is most of the time until a folder's rows appear. */
function entryOf(node: Element, kind: Entry["kind"]): Entry {
  const entry: Entry = { kind, key: "", size: 0, modified: 0 };
  for (let field = node.firstElementChild; field; field = field.nextElementSibling) {
    const name = field.localName;
    if (name === "Key" || name === "Prefix") entry.key = decodeURIComponent(field.textContent ?? "");
    else if (name === "Size") entry.size = Number(field.textContent);
    else if (name === "LastModified") entry.modified = Date.parse(field.textContent ?? "");
    else if (name === "VersionId") entry.versionId = field.textContent ?? "";
    else if (name === "IsLatest") entry.latest = field.textContent === "true";
  }
  return entry;
}

async function list(request: ListRequest, query: Record<string, string | undefined>) {
  const { bucket, prefix, delimiter, limit = 1000, signal } = request;
  const result = await s3XML({
    bucket,
    query: { ...query, prefix, delimiter, "max-keys": limit, "encoding-type": "url" },
    signal,
  });
  const entries: Entry[] = [];
  for (let node = result.firstElementChild; node; node = node.nextElementSibling) {
    const kind = entryKinds[node.localName];
    if (kind) entries.push(entryOf(node, kind));
  }
  // The response has objects and folders in separate groups.
  entries.sort((a, b) => compareKeys(a.key, b.key));
  const truncated = text(result, "IsTruncated") === "true";
  return { result, page: { entries, truncated, last: entries.at(-1)?.key ?? "" } };
}

export async function listCurrent(request: ListRequest): Promise<Page> {
  return (await list(request, { "list-type": "2", "start-after": request.after || undefined })).page;
}

/** Lists versions and delete markers, those of one key newest first. */
export async function listVersions(request: ListRequest, afterVersionId?: string) {
  const { result, page } = await list(request, {
    versions: "",
    "key-marker": request.after || undefined,
    "version-id-marker": afterVersionId || undefined,
  });
  return { ...page, lastVersionId: text(result, "NextVersionIdMarker") };
}

export interface Head {
  size: number;
  etag: string;
  /** As in the Last-Modified header. */
  modified: string;
  headers: Headers;
}

export async function headObject(object: ObjectRef, signal?: AbortSignal): Promise<Head> {
  const { headers } = await s3({
    method: "HEAD",
    ...target(object),
    headers: { "x-amz-checksum-mode": "ENABLED" },
    signal,
  });
  return {
    size: Number(headers.get("Content-Length")),
    etag: headers.get("ETag") ?? "",
    modified: headers.get("Last-Modified") ?? "",
    headers,
  };
}

/** The parts of a request that name an object or one of its subresources. */
export function target({ bucket, key, versionId }: ObjectRef, subresource?: string) {
  return { bucket, key, query: { ...(subresource ? { [subresource]: "" } : {}), versionId } };
}

/** The request headers that give a new object the headers and metadata of an existing one. */
export function metadataHeaders({ headers }: Head): Record<string, string> {
  const result: Record<string, string> = {};
  for (const name of storedHeaders) {
    const value = headers.get(`X-Minikv-Stored-${name}`);
    if (value) result[name] = value;
  }
  for (const [name, value] of headers) {
    if (name.startsWith("x-amz-meta-")) result[name] = value;
  }
  return result;
}

/**
 * The request headers for what a copy does not take from its source. In another bucket, that
 * bucket's default encryption applies.
 */
export function storageHeaders({ headers }: Head, sameBucket: boolean): Record<string, string> {
  const names = ["x-amz-storage-class", "x-amz-website-redirect-location"];
  if (sameBucket) names.push("x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id");
  return Object.fromEntries([...headers].filter(([name]) => names.includes(name)));
}

export const bypassHeaders = (bypass: boolean): Record<string, string> =>
  bypass ? { "x-amz-bypass-governance-retention": "true" } : {};

export function copySource({ bucket, key, versionId }: ObjectRef): string {
  return `/${bucket}/${encodeURIComponent(key)}${versionId ? `?versionId=${encodeURIComponent(versionId)}` : ""}`;
}

export async function getTags(object: ObjectRef, signal?: AbortSignal): Promise<Pair[]> {
  const tagging = await s3XML({ ...target(object, "tagging"), signal });
  return children(tagging, "TagSet", "Tag").map((tag) => [text(tag, "Key"), text(tag, "Value")]);
}

export async function putTags(object: ObjectRef, tags: Pair[]): Promise<void> {
  const body = toXML("Tagging", { TagSet: { Tag: tags.map(([Key, Value]) => ({ Key, Value })) } });
  await s3({ method: "PUT", ...target(object, "tagging"), body });
}

/** The request header that gives a new object the tags of an existing one. */
export async function tagHeaders(object: ObjectRef, head: Head): Promise<Record<string, string>> {
  if (!head.headers.has("x-amz-tagging-count")) return {};
  const tags = await getTags(object);
  return { "x-amz-tagging": tags.map((tag) => tag.map(encodeURIComponent).join("=")).join("&") };
}

export const hasStatus = (error: unknown, ...statuses: number[]): boolean =>
  error instanceof ApiError && statuses.includes(error.status);

export const hasCode = (error: unknown, ...codes: string[]): boolean =>
  error instanceof ApiError && codes.includes(error.code);
