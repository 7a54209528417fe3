// The dialogs for delete and undelete.

import { useState } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { FormDialog } from "../../../ui/Dialog";
import { Checkbox } from "../../../ui/Field";
import { DeletionNotice } from "../../history/state";
import { deleteCommands, purgeCommands, undeleteCommands } from "../commands";
import { useTotals } from "../find";
import { startJob } from "./JobDialog";
import { runDelete, runUndelete } from "./remove";
import { knownTotal, onlyName, Summary } from "./Summary";
import type { Selection } from "./selection";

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

/** With `empty`, the selection is a whole bucket, and none of its versions must remain. */
export function DeleteDialog({ selection, bucket, onSuccess, empty }: Props & { empty?: boolean }) {
  const onlyDeleted = selection.prefixes.length === 0 && selection.entries.every((entry) => entry.kind === "marker");
  const unversioned = bucket?.Versioning === "Disabled";
  const [permanent, setPermanent] = useState(onlyDeleted || (empty === true && !unversioned));
  const [bypass, setBypass] = useState(false);
  const totals = useTotals(selection);
  const reversible = bucket?.Versioning === "Enabled" && !permanent;
  const submit = async () =>
    startJob({
      doing: "Deleting",
      did: "Deleted",
      noun: permanent ? "version" : "object",
      total: permanent ? undefined : knownTotal(totals),
      work: (job) => runDelete(job, selection, { permanent, bypassGovernance: permanent && bypass }),
      onSuccess,
    });
  const loss = unversioned
    ? "The bucket has no versions."
    : "Objects that were written while versioning was off leave no version behind.";
  return (
    <FormDialog
      title={empty ? "Empty bucket" : "Delete"}
      submit={permanent ? "Delete versions" : "Delete"}
      danger
      confirm={reversible ? undefined : confirmation(onlyName(selection), selection.bucket)}
      onSubmit={submit}
      command={() => (permanent ? purgeCommands(selection, bypass) : deleteCommands(selection))}
    >
      <Summary selection={selection} totals={onlyDeleted ? undefined : totals} />
      {reversible ? (
        <p>The bucket keeps the versions. To bring an object back, turn on Show deleted and choose Undelete.</p>
      ) : (
        <DeletionNotice bucket={selection.bucket} what="deleted objects">
          {permanent ? "All versions and delete markers are removed." : loss}
        </DeletionNotice>
      )}
      {!unversioned && !onlyDeleted && !empty && (
        <Checkbox label="Delete all versions" value={permanent} onChange={setPermanent} />
      )}
      {permanent && bucket?.ObjectLock !== false && <BypassCheckbox value={bypass} onChange={setBypass} />}
    </FormDialog>
  );
}

export function UndeleteDialog({ selection, onSuccess }: Props) {
  const submit = async () =>
    startJob({ doing: "Undeleting", did: "Undeleted", work: (job) => runUndelete(job, selection), onSuccess });
  return (
    <FormDialog title="Undelete" submit="Undelete" onSubmit={submit} command={() => undeleteCommands(selection)}>
      <Summary selection={selection} />
      <p>This removes the delete markers, so each deleted object is back with its newest version.</p>
    </FormDialog>
  );
}
