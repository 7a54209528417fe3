// Soft delete: the deleted objects of a bucket, its contents at a past moment, and restores.
import { Download, History as HistoryIcon, Trash2, Undo2 } from "lucide";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { count, plural, visible } from "../../lib/format";
import type { Change, RestoreCounts, RestoreRequest } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { param, setParams, withParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { Card } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Size, Time } from "../../ui/Values";
import { download } from "../objects/download";
import { listCurrent } from "../objects/store";
import { SettingsTab } from "./SettingsTab";

type Request = Partial<RestoreRequest> & { bucket: string };

const verbs: Record<string, string> = {
  added: "Undelete",
  modified: "Revert",
  deleted: "Delete",
  versions: "Restore versions",
  conflict: "Leave: changed later",
};

const summary = (n: RestoreCounts) =>
  `${count(n.undeleted)} undeleted, ${count(n.reverted)} reverted, ${count(n.deleted)} deleted, ${count(n.conflicts)} left alone`;

const caller = (c: Change) => visible(c.user?.split(":")[0] ?? c.access_key ?? "");

/** Turns the local time of an input into the moment of an alias, such as 20261225t183000z. */
function momentOf(local: string): string {
  const time = new Date(local);
  return Number.isNaN(time.getTime())
    ? ""
    : time
        .toISOString()
        .replace(/[-:]|\.\d+/g, "")
        .toLowerCase();
}

/** Shows the plan of a restore before it starts. */
function Restore({ request }: { request: Request }) {
  const plan = useQuery((signal) => op("undo/plan", request, signal), [request], { manual: true });
  const target = `${request.bucket}/${request.prefix ?? ""}`;
  return (
    <FormDialog
      title={request.undelete ? "Undelete objects" : "Restore to this moment"}
      submit="Restore"
      wide
      done="Started the restore"
      onSubmit={async () => {
        if (!plan.data) throw new Error("Wait for the preview.");
        await op("undo/restore", request);
      }}
      command={minikv(request.undelete ? ["undelete", target] : ["undo", "restore", target], {
        to: request.to,
        yes: true,
      })}
    >
      <Loaded query={plan}>
        {({ buckets: [p] }) =>
          p && (
            <>
              <p>Preview: {summary(p.counts)}.</p>
              {p.counts.public > 0 && <Notice tone="warn">{plural(p.counts.public, "object")} become public.</Notice>}
              {p.counts.unencrypted > 0 && (
                <Notice tone="warn">{plural(p.counts.unencrypted, "object")} lose their encryption.</Notice>
              )}
              {p.retention && <Notice tone="warn">Restored objects get the default retention of the bucket.</Notice>}
              <Table
                label="Planned changes"
                rows={p.changes}
                rowKey={(c) => c.key}
                columns={[
                  { title: "Key", cell: (c) => visible(c.key) },
                  { title: "Action", cell: (c) => verbs[c.kind] },
                ]}
              />
            </>
          )
        }
      </Loaded>
    </FormDialog>
  );
}

function Deleted({ bucket, prefix }: { bucket: string; prefix: string }) {
  const request = { bucket, prefix, undelete: true };
  const query = useQuery((signal) => op("undo/plan", request, signal), [request]);
  const undelete = (prefix: string) => openDialog(<Restore request={{ ...request, prefix }} />);
  return (
    <Card
      title="Deleted objects"
      description="The first 1,000 keys that have no object, but had one within the soft delete period."
      actions={<Button onClick={() => undelete(prefix)}>Undelete all</Button>}
      flush
    >
      <Loaded query={query}>
        {({ buckets }) => (
          <Table
            label="Deleted objects"
            rows={buckets[0]?.changes ?? []}
            rowKey={(c) => c.key}
            empty={<Empty icon={Trash2} title="No deleted objects" command={minikv(["undelete", bucket])} />}
            columns={[
              { title: "Key", cell: (c) => visible(c.key) },
              { title: "Size", numeric: true, cell: (c) => <Size value={c.size} /> },
              { title: "Deleted", cell: (c) => c.time_ms && <Time value={c.time_ms} /> },
              { title: "By", optional: true, cell: caller },
              {
                title: "",
                cell: (c) => (
                  <Button
                    kind="quiet"
                    icon={Undo2}
                    label={`Undelete ${visible(c.key)}`}
                    onClick={() => undelete(c.key)}
                  />
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function AsOf({ bucket, prefix, moment }: { bucket: string; prefix: string; moment: string }) {
  const alias = `${bucket}--${moment}-s3alias`;
  const [after, setAfter] = useState<string>();
  const query = useQuery(
    (signal) => listCurrent({ bucket: alias, prefix, delimiter: "/", after, signal }),
    [alias, prefix, after],
  );
  const actions = (
    <>
      {query.data?.truncated && <Button onClick={() => setAfter(query.data?.last)}>Next page</Button>}
      <Button onClick={() => openDialog(<Restore request={{ bucket, prefix, to: moment }} />)}>
        Restore to this moment
      </Button>
    </>
  );
  return (
    <Card title="Objects at that moment" description={`Any S3 client reads them as ${alias}.`} actions={actions} flush>
      <Loaded query={query}>
        {({ entries }) => (
          <Table
            label="Objects at that moment"
            rows={entries}
            rowKey={(e) => e.key}
            empty={<Empty icon={HistoryIcon} title="No objects" command={minikv(["diff", bucket, moment])} />}
            columns={[
              {
                title: "Key",
                cell: (e) =>
                  e.kind === "folder" ? <a href={withParams({ prefix: e.key })}>{visible(e.key)}</a> : visible(e.key),
              },
              { title: "Size", numeric: true, cell: (e) => e.kind === "object" && <Size value={e.size} /> },
              { title: "Modified", optional: true, cell: (e) => e.kind === "object" && <Time value={e.modified} /> },
              {
                title: "",
                cell: ({ kind, key }) =>
                  kind === "object" && (
                    <Button
                      kind="quiet"
                      icon={Download}
                      label={`Download ${visible(key)}`}
                      onClick={() => download({ bucket: alias, key })}
                    />
                  ),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Jobs({ bucket }: { bucket: string }) {
  const query = useQuery((signal) => op("undo/jobs", {}, signal), [], { poll: 2000 });
  const jobs = query.data?.jobs.filter((job) => job.bucket === bucket).toReversed() ?? [];
  if (jobs.length === 0) return null;
  return (
    <Card title="Restore jobs" flush>
      <Table
        label="Restore jobs"
        rows={jobs}
        rowKey={(job) => job.id}
        columns={[
          { title: "Started", cell: (job) => <Time value={job.started_ms} /> },
          { title: "Prefix", optional: true, cell: (job) => visible(job.prefix ?? "") },
          { title: "State", cell: (job) => (job.error ? `${job.state}: ${job.error}` : job.state) },
          { title: "Objects", cell: (job) => summary(job.counts) },
        ]}
      />
    </Card>
  );
}

export function History({ name: bucket }: { name: string }) {
  const [prefix, at] = [param("prefix"), param("at")];
  const moment = momentOf(at);
  return (
    <SettingsTab name={bucket}>
      <Card
        title="Soft delete"
        description="Choose a time to browse the bucket as it was, or none to show deleted objects."
      >
        <div class="row wrap">
          <Field label="Prefix">
            <Input value={prefix} onChange={(prefix) => setParams({ prefix })} mono />
          </Field>
          <Field label="As of">
            <Input type="datetime-local" step={1} value={at} onChange={(at) => setParams({ at })} />
          </Field>
        </div>
      </Card>
      {moment ? (
        <AsOf key={`${moment}/${prefix}`} bucket={bucket} prefix={prefix} moment={moment} />
      ) : (
        <Deleted bucket={bucket} prefix={prefix} />
      )}
      <Jobs bucket={bucket} />
    </SettingsTab>
  );
}
