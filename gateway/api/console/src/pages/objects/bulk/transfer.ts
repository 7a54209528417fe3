// Copies, moves and renames. Nothing is overwritten without the user's consent, and a move deletes
// a source only after it was copied, and only if it has not changed since.

import { ApiError, messageOf } from "../../../lib/http";
import { s3 } from "../../../lib/s3";
import { copyObject } from "../copy";
import { folderOf } from "../keys";
import { type Entry, type Head, hasCode, hasStatus, headObject, type ObjectRef } from "../store";
import type { Job } from "./job";
import { keyKeeper } from "./kms";
import { type Selection, walkObjects } from "./selection";
import { type Changes, type Scope, scopeOf } from "./undo";

export interface Transfer {
  move: boolean;
  bucket: string;
  /** Each key loses the prefix `from` and gets the prefix `to`. */
  from: string;
  to: string;
}

export const destinationOf = ({ from, to }: Transfer, key: string): string => to + key.slice(from.length);

/** Whether the contents of the open folder go into one of its subfolders, whose own objects then stay. */
export function goesIntoSubfolder({ bucket, folder, prefixes }: Selection, transfer: Transfer): boolean {
  const withoutName = (prefix: string) => folderOf(prefix) === folder;
  const covers = (prefix: string) => withoutName(prefix) && transfer.to.startsWith(prefix);
  return transfer.bucket === bucket && transfer.from === folder && transfer.to !== folder && prefixes.some(covers);
}

/** Yields the objects that a transfer copies or moves, a page at a time. */
export async function* walkSources(selection: Selection, transfer: Transfer, signal?: AbortSignal) {
  const isInward = goesIntoSubfolder(selection, transfer);
  for await (const entries of walkObjects(selection, signal)) {
    yield isInward ? entries.filter(({ key }) => !key.startsWith(transfer.to)) : entries;
  }
}

/** Says why the transfer makes no sense, or returns "". */
export function transferProblem(selection: Selection, transfer: Transfer): string {
  if (transfer.bucket !== selection.bucket) return "";
  if (transfer.from === transfer.to) return "The destination is the same as the source.";
  if (!goesIntoSubfolder(selection, transfer) && selection.prefixes.some((prefix) => transfer.to.startsWith(prefix))) {
    return `A folder cannot be ${transfer.move ? "moved" : "copied"} into itself. Choose a destination outside the selection.`;
  }
  return "";
}

/** The keys that a transfer changes: the sources of a move, and then the destinations. */
export function scopesOf(selection: Selection, transfer: Transfer): Scope[] {
  const source = scopeOf(selection);
  const moved = (names: string[]) => names.map((name) => destinationOf(transfer, name));
  const destination = { bucket: transfer.bucket, keys: moved(source.keys), prefixes: moved(source.prefixes) };
  return transfer.move ? [source, destination] : [destination];
}

/** `changes` has one element for each of scopesOf. */
export async function runTransfer(
  job: Job,
  selection: Selection,
  transfer: Transfer,
  versioned: boolean,
  changes: Changes[],
) {
  const [removed, written] = [changes.at(-2), changes.at(-1)];
  const sameBucket = transfer.bucket === selection.bucket;
  const selected = new Set(selection.entries.map((entry) => entry.key));
  const checksOverlap = sameBucket && !goesIntoSubfolder(selection, transfer);
  let canRename = transfer.move && sameBucket && !versioned;
  const keepKey = keyKeeper();

  /** Returns false if the destination exists and must not be replaced. */
  async function attempt(source: ObjectRef, destination: ObjectRef, replace: boolean) {
    const conditions: Record<string, string> = replace ? {} : { "If-None-Match": "*" };
    // x-amz-rename-source may begin with the bucket's name, so such a key would be ambiguous.
    if (canRename && !source.key.replace(/^\//, "").startsWith(`${source.bucket}/`)) {
      try {
        const headers = { ...conditions, "x-amz-rename-source": encodeURIComponent(source.key) };
        await s3({ method: "PUT", ...destination, query: { renameObject: "" }, headers });
        removed?.add(source.key);
        written?.add(destination.key);
        return true;
      } catch (error) {
        if (hasStatus(error, 412) && !replace) return false;
        if (!hasStatus(error, 501)) throw error;
        canRename = false; // The bucket has versions.
      }
    }
    const head = await headSource(source);
    // Within a bucket, every copy keeps its key.
    const headers = transfer.move && !sameBucket ? await keepKey(head, destination) : {};
    try {
      await copyObject({ source, head, destination, conditions, headers, signal: job.signal });
    } catch (error) {
      if (!hasStatus(error, 412)) throw error;
      if (!replace && (await headSource(source)).etag === head.etag) return false;
      throw new Error("The object changed while it was being copied. Try again.");
    }
    written?.add(destination.key);
    if (transfer.move) await deleteSource(source, head);
    removed?.add(source.key);
    return true;
  }

  async function one({ key, size }: Entry): Promise<"done" | "skipped"> {
    const source = { bucket: selection.bucket, key };
    const to = destinationOf(transfer, key);
    const destination = { bucket: transfer.bucket, key: to };
    if (checksOverlap && (selected.has(to) || selection.prefixes.some((prefix) => to.startsWith(prefix)))) {
      throw new Error("Its destination is itself part of the selection. Choose another folder.");
    }
    const isFolderMarker = key.endsWith("/") && size === 0;
    const markerExists = isFolderMarker && to === ""; // The top of a bucket needs none.
    if (!markerExists && (await attempt(source, destination, false))) return "done";
    if (isFolderMarker) {
      // The folders merge, and nothing is lost.
      if (transfer.move) await s3({ method: "DELETE", ...source, headers: { "x-amz-if-match-size": "0" } });
      removed?.add(key);
      return "done";
    }
    if (!(await job.mayReplace(to))) return "skipped";
    await attempt(source, destination, true);
    return "done";
  }

  const recorded = (entry: Entry) =>
    one(entry).catch((error: unknown) => {
      if (!isRefusal(error)) {
        removed?.doubtful.add(entry.key);
        written?.doubtful.add(destinationOf(transfer, entry.key));
      }
      throw error;
    });
  for await (const entries of walkSources(selection, transfer, job.signal)) await job.each(entries, recorded);
}

const isRefusal = (error: unknown) => error instanceof ApiError && error.status >= 400 && error.status < 500;

/** The response to HEAD has no message, so this explains the likely failures. */
function headSource(source: ObjectRef): Promise<Head> {
  return headObject(source).catch((error: unknown) => {
    if (hasStatus(error, 403)) throw new Error("You need the permission s3:GetObject on this object.");
    if (hasCode(error, "InvalidRequest")) throw new Error("It can be copied only with its encryption key (SSE-C).");
    throw error;
  });
}

async function deleteSource(source: ObjectRef, { etag, modified }: Head): Promise<void> {
  try {
    await s3({
      method: "DELETE",
      ...source,
      headers: { "If-Match": etag, "x-amz-if-match-last-modified-time": modified },
    });
  } catch (error) {
    if (hasStatus(error, 404)) return;
    const reason = hasStatus(error, 412) ? "It changed in the meantime." : messageOf(error);
    throw new Error(`It was copied, but the original was not deleted. ${reason}`);
  }
}
