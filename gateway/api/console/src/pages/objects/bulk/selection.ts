// What an action applies to, and the walk through the objects that it stands for.

import { type Entry, listCurrent, listVersions } from "../store";

export interface Selection {
  bucket: string;
  /** The folder that is open. Copies and zip files keep the part of each key that follows it. */
  folder: string;
  /** Objects and delete markers. */
  entries: Entry[];
  /** Each stands for all keys that begin with it: a folder, or the filter of "Select all". */
  prefixes: string[];
}

export function selectionOf(bucket: string, folder: string, rows: Entry[]): Selection {
  return {
    bucket,
    folder,
    entries: rows.filter((row) => row.kind !== "folder"),
    prefixes: rows.filter((row) => row.kind === "folder").map((row) => row.key),
  };
}

/** The selected objects that are not deleted, without those below the prefixes. */
export const objectsOf = ({ entries }: Selection): Entry[] => entries.filter((entry) => entry.kind === "object");

/** The selected objects that exist, and the prefixes. */
export const pathsOf = (selection: Selection) => ({
  keys: objectsOf(selection).map(({ key }) => key),
  prefixes: selection.prefixes,
});

/** Yields the selected objects that exist, a page at a time. */
export async function* walkObjects(selection: Selection, signal?: AbortSignal): AsyncGenerator<Entry[]> {
  const objects = objectsOf(selection);
  for (let i = 0; i < objects.length; i += 1000) yield objects.slice(i, i + 1000);
  for (const prefix of selection.prefixes) {
    for (let after = "", more = true; more;) {
      const page = await listCurrent({ bucket: selection.bucket, prefix, after, signal });
      yield page.entries;
      [after, more] = [page.last, page.truncated];
    }
  }
}

/** Yields all versions and delete markers of the selected keys, those of one key newest first. */
export async function* walkVersions(
  { bucket, entries, prefixes }: Selection,
  signal?: AbortSignal,
): AsyncGenerator<Entry[]> {
  for (const { key } of entries) yield* versionPages(bucket, key, true, signal);
  for (const prefix of prefixes) yield* versionPages(bucket, prefix, false, signal);
}

async function* versionPages(bucket: string, prefix: string, exact: boolean, signal?: AbortSignal) {
  const request = { bucket, prefix, signal };
  let page = await listVersions({ ...request, limit: exact ? 100 : 1000 });
  for (;;) {
    const more = page.truncated && (!exact || page.last === prefix);
    // The next page is read first, because the caller may delete the version that marks its start.
    const next = more && (await listVersions({ ...request, after: page.last }, page.lastVersionId));
    yield exact ? page.entries.filter((entry) => entry.key === prefix) : page.entries;
    if (!next) return;
    page = next;
  }
}
