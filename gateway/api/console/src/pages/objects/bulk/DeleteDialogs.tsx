// The dialog for delete, and whether a deletion can be undone.

import { useState } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { isAllowed, useRefusal } from "../../../lib/permissions";
import { useQuery } from "../../../lib/query";
import { FormDialog } from "../../../ui/Dialog";
import { Checkbox } from "../../../ui/Field";
import { Notice } from "../../../ui/States";
import { isOn, periodText, useSoftDelete } from "../../history/state";
import { useTableWarning } from "../../tables/warning";
import { deleteCommands, purgeCommands } from "../commands";
import { useTotals } from "../find";
import { startJob } from "./JobDialog";
import type { JobSpec } from "./job";
import { removeNewest, runDelete } from "./remove";
import { knownTotal, onlyName, Summary } from "./Summary";
import { pathsOf, type Selection } from "./selection";
import { Changes, changedMax, scopeOf, undoPeriod, withUndo } from "./undo";

interface Props {
  selection: Selection;
  bucket?: Bucket;
  onSuccess?: () => void;
}

/** What the user types to confirm: the name if it is easy to type, and else that of the bucket. */
export function confirmation(name: string | undefined, bucket: string): string {
  return name && /^[!-~]([ -~]{0,38}[!-~])?$/.test(name) ? name.replace(/(.)\/$/, "$1") : bucket;
}

export function BypassCheckbox({ value, onChange }: { value: boolean; onChange: (value: boolean) => void }) {
  const hint = "Needs the permission s3:BypassGovernanceRetention. Compliance retention and legal holds still apply.";
  return <Checkbox label="Bypass governance retention" hint={hint} value={value} onChange={onChange} />;
}

/** Finds out how this user could undo a deletion: by removing its delete markers, or for some seconds by soft delete. */
export function useWayBack(selection: Selection, keepsVersions: boolean) {
  const scope = scopeOf(selection);
  const resource = `${scope.bucket}/${scope.keys[0] ?? scope.prefixes[0]}`;
  const find = async () => {
    const rights = ["s3:DeleteObjectVersion", "s3:ListBucketVersions"].map(
      (action) => keepsVersions && isAllowed({ action, resource }),
    );
    const byMarkers = !(await Promise.all(rights)).includes(false);
    const seconds = byMarkers ? 0 : await undoPeriod(scope);
    return { byMarkers, seconds, final: !keepsVersions && seconds === 0 };
  };
  const way = useQuery(find, [keepsVersions], { manual: true }).data;
  const state = useSoftDelete(scope.bucket).data;
  const text = () => {
    if (keepsVersions)
      return `${way?.byMarkers || way?.seconds ? "You can undo this. " : ""}The bucket keeps the versions.`;
    if (way?.seconds)
      return `You can undo this. Soft delete keeps deleted objects for up to ${periodText(way.seconds)}.`;
    if (!state) return "You cannot undo this. An administrator can, if soft delete is on for the bucket.";
    if (!isOn(state)) return "Soft delete is off for the bucket, so this cannot be undone.";
    return `You cannot undo this here. An administrator can undelete the objects for up to ${periodText(state.seconds)}.`;
  };
  /** Throws if the form was submitted before it could ask for the name. */
  const confirmed = async () => {
    const found = way ?? (await find());
    if (!way && found.final) throw new Error("Nothing was deleted yet. Type the name to confirm.");
    return found;
  };
  return { final: way?.final, confirmed, notice: way && <Notice tone={way.final ? "warn" : "info"}>{text()}</Notice> };
}

/** With `empty`, the selection is a whole bucket, and none of its versions must remain. */
export function DeleteDialog({ selection, bucket, onSuccess, empty }: Props & { empty?: boolean }) {
  const onlyDeleted = selection.prefixes.length === 0 && selection.entries.every((entry) => entry.kind === "marker");
  const unversioned = bucket?.Versioning === "Disabled";
  const [permanent, setPermanent] = useState(onlyDeleted || (empty === true && !unversioned));
  const [bypass, setBypass] = useState(false);
  const resource = `${selection.bucket}/${selection.entries[0]?.key ?? selection.prefixes[0]}`;
  const seesVersions = useRefusal({ action: "s3:ListBucketVersions", resource }) === "";
  const totals = useTotals(selection);
  const way = useWayBack(selection, bucket?.Versioning === "Enabled" && !permanent);
  const tables = useTableWarning(selection.bucket, onlyDeleted ? undefined : pathsOf(selection));
  const submit = async () => {
    await tables.confirmed();
    const { seconds, byMarkers } = await way.confirmed();
    const changes = new Changes(scopeOf(selection));
    const markers: { key: string; versionId: string }[] = [];
    const onDeleted = (key: string, versionId: string) => {
      changes.add(key);
      if (byMarkers && markers.length <= changedMax) markers.push({ key, versionId });
    };
    const spec: JobSpec = {
      doing: "Deleting",
      did: "Deleted",
      noun: permanent ? "version" : "object",
      total: permanent ? undefined : knownTotal(totals),
      work: (job) => runDelete(job, selection, { permanent, bypassGovernance: permanent && bypass, onDeleted }),
      onSuccess,
    };
    const unmark: JobSpec = {
      doing: "Restoring",
      did: "Restored",
      work: (job) => removeNewest(job, selection.bucket, markers),
    };
    if (byMarkers) spec.undo = async () => (markers.length > changedMax ? undefined : unmark);
    startJob(seconds > 0 ? withUndo(spec, [changes]) : spec);
  };
  return (
    <FormDialog
      title={empty ? "Empty bucket" : "Delete"}
      submit={permanent ? "Delete versions" : "Delete"}
      danger
      impact={tables.impact}
      confirm={!way.final ? undefined : confirmation(onlyName(selection), selection.bucket)}
      onSubmit={submit}
      command={() => (permanent ? purgeCommands(selection, bypass) : deleteCommands(selection))}
    >
      <Summary selection={selection} totals={onlyDeleted ? undefined : totals} />
      {permanent && <p>All versions and delete markers are removed.</p>}
      {way.notice}
      {!unversioned && seesVersions && !onlyDeleted && !empty && (
        <Checkbox label="Delete all versions" value={permanent} onChange={setPermanent} />
      )}
      {permanent && bucket?.ObjectLock !== false && <BypassCheckbox value={bypass} onChange={setBypass} />}
    </FormDialog>
  );
}
