import { useState } from "preact/hooks";
import { parseKey } from "../../lib/address";
import { visible } from "../../lib/format";
import { openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { Impact } from "../../ui/Impact";
import * as docs from "../buckets/documents";
import { type Current, EditDialog, replaceRule } from "../buckets/Editor";

interface Props {
  current: Current<docs.Replication>;
  stored: docs.ReplicationRule;
  /** Whether no other enabled rule uses its remote. */
  last: boolean;
}

function EditRule({ current, stored, last }: Props) {
  const filter = docs.filterOf(stored);
  const [enabled, setEnabled] = useState(stored.Status === "Enabled");
  const [prefix, setPrefix] = useState(filter.Prefix ?? "");
  const next = (document: typeof current.value) => {
    const Prefix = parseKey(current.bucket, prefix);
    // A rule in the first version of the schema has no Filter, and must stay in that version.
    const scope = stored.Filter ? { Filter: docs.toFilter({ ...filter, Prefix: Prefix || undefined }) } : { Prefix };
    const { Role = "", Rules = [] } = document ?? {};
    return {
      Role,
      Rules: replaceRule(Rules, stored, { ...stored, ...scope, Status: enabled ? "Enabled" : "Disabled" }),
    };
  };
  const impact = last && !enabled && stored.Status === "Enabled" && (
    <Impact tone="warn">
      It is the last enabled rule of its remote, so the changes that are not sent yet are dropped.
    </Impact>
  );
  return (
    <EditDialog
      title={`Edit the rule ${visible(stored.ID ?? "")}`}
      partial
      current={current}
      next={next}
      impact={impact}
    >
      <Checkbox
        label="Enabled"
        hint="A disabled rule sends nothing. Its replicas stay."
        value={enabled}
        onChange={setEnabled}
      />
      <Field label="Key prefix">
        <Input placeholder="Empty for all objects" mono value={prefix} onChange={setPrefix} />
      </Field>
    </EditDialog>
  );
}

/** Edits the rule in the bucket's S3 configuration, which keeps the options that the form lacks. */
export async function editReplicationRule(bucket: string, id: string, last: boolean): Promise<void> {
  const value = await docs.replication.load(bucket);
  const stored = value?.Rules.find((rule) => rule.ID === id);
  if (!stored) throw new Error(`The bucket's replication configuration has no rule ${visible(id)}.`);
  await openDialog(<EditRule current={{ bucket, setting: docs.replication, value }} stored={stored} last={last} />);
}
