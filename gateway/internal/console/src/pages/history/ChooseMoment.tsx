import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { aws } from "../../lib/command";
import { exactTime, visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href, navigate } from "../../lib/router";
import { FormDialog } from "../../ui/Dialog";
import { Field, Input, Select } from "../../ui/Field";
import { ErrorNotice, Notice } from "../../ui/States";
import { aliasOf, isOn, momentOf, useSoftDelete } from "./state";

/** The value of a datetime-local input, which is in the user's time zone. */
const localText = (ms: number) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);

/** Asks for a time or a snapshot, and opens a folder as it was then. */
export function ChooseMoment({ bucket, folder = "" }: { bucket: string; folder?: string }) {
  const state = useSoftDelete(bucket).data;
  const list = useQuery((signal) => op("snapshot/list", { bucket }, signal), [bucket]);
  const snapshots = list.data?.snapshots.toReversed() ?? [];
  const [opened] = useState(Date.now);
  const [typed, setTyped] = useState<string>();
  const [snapshot, setSnapshot] = useState("");
  const oldest = state?.oldest_ms && Math.ceil(state.oldest_ms / 1000) * 1000;
  const time = typed ?? localText(Math.min(opened, Math.max(opened - 3_600_000, oldest ?? 0)));
  const moment = () => snapshot || momentOf(new Date(time));
  return (
    <FormDialog
      title="Browse the past"
      submit="Browse"
      onSubmit={async () => navigate(href(["buckets", bucket], { prefix: folder, at: moment() }))}
      command={() => aws(["s3", "ls", `s3://${aliasOf(bucket, moment())}/${folder}`])}
    >
      <p>
        See <strong>{visible(`${bucket}/${folder}`)}</strong> as it was. From there you can download objects, or restore
        them.
      </p>
      {state && !isOn(state) && (
        <Notice tone="warn">Soft delete is off for this bucket, so only its snapshots can be read.</Notice>
      )}
      {!state?.deleted_ms && <ErrorNotice error={list.error} retry={list.reload} />}
      {snapshots.length > 0 && (
        <Field label="Snapshot">
          <Select
            value={snapshot}
            onChange={setSnapshot}
            options={[["", "None: choose a time"], ...snapshots.map(({ name }) => [name, name] as const)]}
          />
        </Field>
      )}
      {!snapshot && (
        <Field label="Time" hint={`In your time zone.${oldest ? ` The oldest is ${exactTime(oldest)}.` : ""}`}>
          <Input type="datetime-local" step={1} required value={time} onChange={setTyped} />
        </Field>
      )}
    </FormDialog>
  );
}
