// Deletes objects or all their versions, and brings deleted objects back.

import { s3, s3XML } from "../../../lib/s3";
import { children, text, toXML } from "../../../lib/xml";
import { bypassHeaders, type Entry, listVersions, target } from "../store";
import type { Job } from "./job";
import { type Selection, walkObjects, walkVersions } from "./selection";

export interface Removal {
  /** Deletes all versions and delete markers, instead of adding a delete marker. */
  permanent: boolean;
  bypassGovernance: boolean;
  /** Called for each deleted key, with the ID of its delete marker if it has got one. */
  onDeleted: (key: string, marker: string) => void;
}

/** XML cannot carry most of these. */
const unfitForXML = /[\p{Cc}\ufffe\uffff]/u;

export async function runDelete(job: Job, selection: Selection, removal: Removal): Promise<void> {
  const { bucket } = selection;
  const headers = bypassHeaders(removal.bypassGovernance);
  const version = (entry: Entry) => (removal.permanent ? entry.versionId : undefined);
  const walk = removal.permanent ? walkVersions : walkObjects;
  for await (const entries of walk(selection, job.signal)) {
    const together = entries.filter((entry) => !unfitForXML.test(entry.key));
    if (together.length > 0) {
      job.signal.throwIfAborted();
      const objects = together.map((entry) => ({ Key: entry.key, VersionId: version(entry) }));
      const body = toXML("Delete", { Object: objects });
      const result = await s3XML({ method: "POST", bucket, query: { delete: "" }, headers, body });
      for (const one of children(result, "Deleted"))
        removal.onDeleted(text(one, "Key"), text(one, "DeleteMarkerVersionId"));
      const errors = children(result, "Error");
      for (const error of errors) job.fail(text(error, "Key"), new Error(text(error, "Message")));
      job.count("done", together.length - errors.length);
    }
    const alone = entries.filter((entry) => unfitForXML.test(entry.key));
    await job.each(alone, async (entry) => {
      const response = await s3({
        method: "DELETE",
        ...target({ bucket, key: entry.key, versionId: version(entry) }),
        headers,
      });
      removal.onDeleted(entry.key, response.headers.get("x-amz-version-id") ?? "");
      return "done";
    });
  }
}

/** Removes the delete markers or versions that an action has added, where they are still the newest. */
export function removeNewest(job: Job, bucket: string, added: { key: string; versionId: string }[]): Promise<void> {
  return job.each(added, async ({ key, versionId }) => {
    const [top, below] = (await listVersions({ bucket, prefix: key, limit: 2 })).entries;
    if (top?.key !== key || top.versionId !== versionId) throw new Error("It was changed later, and stays as it is.");
    if (below?.key !== key || below.kind !== "object") throw new Error("The earlier version is no longer there.");
    await s3({ method: "DELETE", ...target({ bucket, key, versionId }) });
    return "done";
  });
}

/** An object behind delete markers. It has no size if none of its versions is left. */
export interface Hidden {
  key: string;
  size?: number;
  versionId?: string;
  /** The time of the oldest of the markers. */
  deleted: number;
  markers: Entry[];
}

/** Yields the deleted objects of a selection, a page of versions at a time. */
export async function* walkHidden(selection: Selection, signal?: AbortSignal): AsyncGenerator<Hidden[]> {
  const entries = selection.entries.filter((entry) => entry.kind === "marker");
  // The markers above the newest version of the key that is being read. They can span pages.
  const markers: Entry[] = [];
  const take = (version?: Entry): Hidden[] => {
    const oldest = markers.at(-1);
    return oldest
      ? [
          {
            key: oldest.key,
            size: version?.size,
            versionId: version?.versionId,
            deleted: oldest.modified,
            markers: markers.splice(0),
          },
        ]
      : [];
  };
  for await (const page of walkVersions({ ...selection, entries }, signal)) {
    const hidden: Hidden[] = [];
    for (const entry of page) {
      if (entry.latest) hidden.push(...take());
      if (entry.kind !== "marker") hidden.push(...take(entry));
      else if (entry.latest || markers.length > 0) markers.push(entry);
    }
    yield hidden;
  }
  if (markers.length > 0) yield take();
}

/** Removes the delete markers of the selected objects that were deleted at or after `since`. */
export async function runUndelete(job: Job, selection: Selection, since: number): Promise<void> {
  const { bucket } = selection;
  for await (const page of walkHidden(selection, job.signal)) {
    const recent = page.filter(({ deleted }) => deleted >= since);
    await job.each(recent, async ({ size, markers }) => {
      if (size === undefined) throw new Error("No version of this object is left.");
      for (const { key, versionId } of markers) await s3({ method: "DELETE", ...target({ bucket, key, versionId }) });
      return "done";
    });
  }
}
