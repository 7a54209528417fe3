// Deletes objects or all their versions, and brings deleted objects back.

import { s3, s3XML } from "../../../lib/s3";
import { children, text, toXML } from "../../../lib/xml";
import { bypassHeaders, type Entry, target } from "../store";
import type { Job } from "./job";
import { type Selection, walkObjects, walkVersions } from "./selection";

export interface Removal {
  /** Deletes all versions and delete markers, instead of adding a delete marker. */
  permanent: boolean;
  bypassGovernance: boolean;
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
      const body = toXML("Delete", { Quiet: true, Object: objects });
      const errors = children(await s3XML({ method: "POST", bucket, query: { delete: "" }, headers, body }), "Error");
      for (const error of errors) job.fail(text(error, "Key"), new Error(text(error, "Message")));
      job.count("done", together.length - errors.length);
    }
    const alone = entries.filter((entry) => unfitForXML.test(entry.key));
    await job.each(alone, async (entry) => {
      await s3({ method: "DELETE", ...target({ bucket, key: entry.key, versionId: version(entry) }), headers });
      return "done";
    });
  }
}

/** Removes the delete markers that hide the newest version of each selected key. */
export async function runUndelete(job: Job, selection: Selection): Promise<void> {
  const { bucket } = selection;
  const entries = selection.entries.filter((entry) => entry.kind === "marker");
  // The markers above the newest version of the key that is being read. They can span pages.
  let markers: Entry[] = [];
  const noVersion = () => {
    if (markers[0]) job.fail(markers[0].key, new Error("No version of this object is left."));
    markers = [];
  };
  for await (const page of walkVersions({ ...selection, entries }, job.signal)) {
    const hidden = new Map<Entry, Entry[]>();
    for (const entry of page) {
      if (entry.latest) noVersion();
      if (entry.kind === "marker") {
        if (entry.latest || markers.length > 0) markers.push(entry);
      } else if (markers.length > 0) {
        hidden.set(entry, markers);
        markers = [];
      }
    }
    await job.each([...hidden.keys()], async (entry) => {
      for (const { key, versionId } of hidden.get(entry) ?? []) {
        await s3({ method: "DELETE", ...target({ bucket, key, versionId }) });
      }
      return "done";
    });
  }
  noVersion();
}
