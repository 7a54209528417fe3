import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { aws } from "../../lib/command";
import { exactTime, inputTime, visible, zoneName } from "../../lib/format";
import { isDenied } from "../../lib/http";
import { useQuery } from "../../lib/query";
import { href, navigate } from "../../lib/router";
import { Button } from "../../ui/Button";
import { FormDialog, useCloseDialog } from "../../ui/Dialog";
import { Field, Input, Select } from "../../ui/Field";
import { ErrorNotice, Notice } from "../../ui/States";
import { Time } from "../../ui/Values";
import { beforeHref, GroupTitle, timelineHref } from "./groups";
import { aliasOf, isOn, momentOf, useSoftDelete } from "./state";
import "./history.css";

const shortcuts = { "1 minute": 60_000, "10 minutes": 600_000, "1 hour": 3_600_000, "12 hours": 43_200_000 };

function RecentChanges({ bucket, folder }: { bucket: string; folder: string }) {
  const close = useCloseDialog();
  const { data, error } = useQuery((signal) => op("undo/changes", { bucket, prefix: folder }, signal), []);
  if (!data?.groups.length) return <ErrorNotice error={error} />;
  return (
    <div class="stack tight">
      <div class="row">
        <h3 class="grow">Or just before a change</h3>
        <a class="small" href={timelineHref(bucket, folder)} onClick={close}>
          All changes
        </a>
      </div>
      <ul class="moments">
        {data.groups.slice(0, 4).map((group) => (
          <li key={group.id}>
            <a href={beforeHref(bucket, folder, group)} onClick={close}>
              <GroupTitle group={group} />
              <Time value={group.first_ms} />
            </a>
          </li>
        ))}
      </ul>
    </div>
  );
}

/** Asks for a time or a snapshot, and opens a folder as it was then. */
export function ChooseMoment({ bucket, folder = "" }: { bucket: string; folder?: string }) {
  const state = useSoftDelete(bucket).data;
  const list = useQuery((signal) => op("snapshot/list", { bucket }, signal), [bucket]);
  const snapshots = list.data?.snapshots.toReversed() ?? [];
  // A user with rights on one folder can read neither the snapshots nor the state of the bucket.
  const oneFolder = isDenied(list.error);
  const [opened] = useState(Date.now);
  const [typed, setTyped] = useState<string>();
  const [snapshot, setSnapshot] = useState("");
  const oldest = state?.oldest_ms && Math.ceil(state.oldest_ms / 1000) * 1000;
  const reachable = Object.entries(shortcuts).filter(([, ms]) => opened - ms >= (oldest ?? 0));
  const time = typed ?? inputTime(opened - (reachable.slice(0, 2).at(-1)?.[1] ?? 0));
  const moment = () => snapshot || momentOf(new Date(time));
  const browse = async () => {
    if (!snapshot && Date.parse(time) > Date.now())
      throw new Error("That time is in the future. Choose an earlier one.");
    navigate(href(["buckets", bucket], { prefix: folder, at: moment() }));
  };
  return (
    <FormDialog
      title="Browse the past"
      submit="Browse"
      onSubmit={browse}
      command={() => aws(["s3", "ls", `s3://${aliasOf(bucket, moment())}/${folder}`])}
    >
      <p>
        See <strong>{visible(`${bucket}/${folder}`)}</strong> as it was. From there you can download objects, or restore
        them.
      </p>
      {state && !isOn(state) && (
        <Notice tone="warn">Soft delete is off for this bucket, so only its snapshots can be read.</Notice>
      )}
      {!state?.deleted_ms && !oneFolder && <ErrorNotice error={list.error} retry={list.reload} />}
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
        <Field label="Time" hint={`In ${zoneName()}.${oldest ? ` The oldest is ${exactTime(oldest)}.` : ""}`}>
          <Input type="datetime-local" step={1} required value={time} onChange={setTyped} />
        </Field>
      )}
      {!snapshot && reachable.length > 0 && (
        <div class="row wrap">
          {reachable.map(([label, ms]) => (
            <Button key={label} onClick={() => setTyped(inputTime(Date.now() - ms))}>
              {label} ago
            </Button>
          ))}
        </div>
      )}
      {(state ? isOn(state) : oneFolder) && <RecentChanges bucket={bucket} folder={folder} />}
    </FormDialog>
  );
}
