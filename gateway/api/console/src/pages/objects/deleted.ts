// Listings with deleted objects: those behind delete markers, and those that soft delete keeps.

import { op } from "../../lib/admin";
import { isAllowed } from "../../lib/permissions";
import { callerName } from "../history/groups";
import { undoRight } from "../history/state";
import { compareKeys } from "./keys";
import { type Entry, hasStatus, type ListRequest, listCurrent, listVersions, type Page } from "./store";

const nothing: Page = { entries: [], truncated: false, last: "" };
const byKey = (a: Entry, b: Entry) => compareKeys(a.key, b.key);

/** Lists the deleted objects that soft delete keeps. */
export async function listKept({ bucket, prefix, delimiter, after = "", limit, signal }: ListRequest): Promise<Page> {
  // The token is the first key to examine. "0" follows "/", and so skips the rest of a folder.
  const slash = delimiter && after.startsWith(prefix) ? after.indexOf("/", prefix.length) : -1;
  for (let token = slash < 0 ? after && `${after}\0` : `${after.slice(0, slash)}0`; ;) {
    const { objects, prefixes, next } = await op("undo/deleted", { bucket, prefix, delimiter, token, limit }, signal);
    const entries = [
      ...prefixes.map((key): Entry => ({ kind: "folder", key, size: 0, modified: 0, emptied: true })),
      ...objects.map(
        (o): Entry => ({
          kind: "marker",
          key: o.key,
          size: o.size,
          modified: o.deleted_ms,
          by: callerName(o),
          last: { bucket: o.alias, key: o.key },
        }),
      ),
    ].sort(byKey);
    if (entries.length > 0 || !next) return { entries, truncated: !!next, last: entries.at(-1)?.key ?? "" };
    token = next;
  }
}

/** Lists the delete markers that are current, and all folders that have versions. */
async function listMarked(request: ListRequest): Promise<Page> {
  const page = await listVersions(request);
  const entries = page.entries.flatMap((entry, i): Entry[] => {
    if (entry.kind === "folder") return [{ ...entry, emptied: true }];
    if (entry.kind !== "marker" || !entry.latest) return [];
    const version = page.entries.slice(i).find(({ key, kind }) => key !== entry.key || kind === "object");
    if (version?.key !== entry.key) return [entry];
    return [
      { ...entry, size: version.size, last: { bucket: request.bucket, key: entry.key, versionId: version.versionId } },
    ];
  });
  return { ...page, entries };
}

/** Lists one entry for each key that exists or can be brought back, as far as the user may see. */
export async function listWithDeleted(request: ListRequest): Promise<Page> {
  const { bucket, prefix } = request;
  const [mayKept, mayVersions] = await Promise.all([
    isAllowed(undoRight("Read", bucket, prefix)),
    isAllowed({ action: "s3:ListBucketVersions", resource: `${bucket}/${prefix}` }),
  ]);
  let omitted: unknown;
  const omit = (error: unknown) => {
    if (!hasStatus(error, 403, 409)) throw error;
    omitted = error;
    return nothing;
  };
  const pages = await Promise.all([
    mayKept ? listKept(request).catch(omit) : nothing,
    mayVersions || !mayKept ? listMarked(request) : nothing,
    listCurrent(request),
  ]);
  // The result reaches only as far as the shortest of the pages.
  const [end] = pages.flatMap((page) => (page.truncated ? page.last : [])).sort(compareKeys);
  const merged = new Map<string, Entry>();
  for (const entry of pages.flatMap((page) => page.entries)) {
    if (end !== undefined && compareKeys(entry.key, end) > 0) continue;
    merged.set(entry.key, entry.kind === "marker" ? { ...merged.get(entry.key), ...entry } : entry);
  }
  const entries = [...merged.values()].sort(byKey);
  return { entries, truncated: end !== undefined, last: end ?? entries.at(-1)?.key ?? "", omitted };
}
