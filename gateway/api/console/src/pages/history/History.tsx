// A bucket's recent changes, soft delete settings, snapshots and restore jobs.
import { Camera, Clock, Eraser, FolderOpen, Info, Pencil, Plus, RotateCcw, Trash2, Undo2, X } from "lucide";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { findBucket } from "../../lib/buckets";
import { minikv } from "../../lib/command";
import { bytes, exactTime, plural } from "../../lib/format";
import type { BucketState, RestoreJob, Snapshot } from "../../lib/ops.gen";
import { useRefusal } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href, navigate, param } from "../../lib/router";
import { Button, LinkButton } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Input } from "../../ui/Field";
import { Menu } from "../../ui/Menu";
import { Card } from "../../ui/Page";
import { Empty, Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Name, Time } from "../../ui/Values";
import { Off, Row } from "../buckets/Editor";
import { SettingsTab } from "../buckets/SettingsTab";
import { ChooseMoment } from "./ChooseMoment";
import { EditPeriod } from "./Period";
import { cancelJob, countsText, isActive, JobState, objectsText, openRestore, Progress, undoJob } from "./Restore";
import { isOn, periodText, targetOf, undoRight } from "./state";
import { Timeline } from "./Timeline";

const keptText = (s: BucketState) => `${plural(s.objects, "object")}, ${bytes(s.bytes + s.metadata_bytes)}`;

export function Purge({ state }: { state: BucketState }) {
  const { bucket } = state;
  return (
    <FormDialog
      title={`Purge ${bucket}`}
      submit="Purge"
      danger
      confirm={bucket}
      done="Purged"
      onSubmit={() => op("undo/purge", { bucket })}
      command={minikv(["undo", "purge", bucket], { yes: true })}
    >
      <p>
        This erases what soft delete keeps ({keptText(state)}), also of other buckets that have had this name. Current
        objects and snapshots stay.
      </p>
      <Notice tone="warn">This cannot be undone, and no earlier moment can be read or restored afterwards.</Notice>
    </FormDialog>
  );
}

function SoftDelete({ state, defaultSeconds }: { state: BucketState; defaultSeconds: number }) {
  const { bucket, seconds, own } = state;
  const needs = undoRight("Configure", bucket);
  const edit = <EditPeriod bucket={bucket} seconds={seconds} inherited={!own} defaultSeconds={defaultSeconds} />;
  return (
    <>
      {state.origin && <Notice tone="warn">The bucket keeps nothing while it reads through to an origin.</Notice>}
      {state.shortened && (
        <Notice tone="warn">Lack of space has cut the period short. Snapshots are not affected.</Notice>
      )}
      <Card title="Soft delete" flush>
        <Row
          title="Period"
          about="How long deleted and overwritten objects are kept."
          value={
            <>
              {periodText(seconds)}
              {!own && <Off>(the store's default)</Off>}
            </>
          }
        >
          <Button icon={Pencil} label="Edit period" needs={needs} onClick={() => openDialog(edit)}>
            Edit
          </Button>
        </Row>
        <Row
          title="Point-in-time restore"
          about="Browse the bucket as it was at any second, and restore it."
          value={state.oldest_ms ? `Back to ${exactTime(state.oldest_ms)}` : <Off>Only from snapshots</Off>}
        >
          <Button icon={Clock} onClick={() => openDialog(<ChooseMoment bucket={bucket} />)}>
            Choose a moment
          </Button>
        </Row>
        <Row title="Kept objects" about="They do not count towards quotas." value={keptText(state)}>
          <LinkButton href={href(["buckets", bucket], { kept: "1" })}>Show deleted</LinkButton>
          <Button icon={Eraser} class="bad" needs={needs} onClick={() => openDialog(<Purge state={state} />)}>
            Purge
          </Button>
        </Row>
      </Card>
    </>
  );
}

function AddSnapshot({ bucket }: { bucket: string }) {
  const [name, setName] = useState("");
  return (
    <FormDialog
      title="Create a snapshot"
      submit="Create snapshot"
      done={`Created the snapshot ${name}`}
      onSubmit={() => op("snapshot/add", { bucket, name })}
      command={minikv(["snapshot", "add", bucket, name || "NAME"])}
    >
      <p>A snapshot keeps the current objects until you remove it. Creating one copies nothing.</p>
      <Field label="Name" hint="Lowercase letters, digits and hyphens.">
        <Input value={name} onChange={setName} placeholder="before-import" required />
      </Field>
    </FormDialog>
  );
}

function RemoveSnapshot({ bucket, name }: { bucket: string; name: string }) {
  return (
    <FormDialog
      title={`Remove the snapshot ${name}`}
      submit="Remove snapshot"
      danger
      confirm={name}
      done={`Removed the snapshot ${name}`}
      onSubmit={() => op("snapshot/remove", { bucket, name })}
      command={minikv(["snapshot", "rm", bucket, name])}
    >
      <p>The objects that only this snapshot holds are erased. This cannot be undone.</p>
    </FormDialog>
  );
}

function Snapshots({ state: { bucket, snapshot_bytes: held } }: { state: BucketState }) {
  const query = useQuery((signal) => op("snapshot/list", { bucket }, signal), [bucket]);
  const needs = undoRight("Configure", bucket);
  const link = ({ name }: Snapshot) => href(["buckets", bucket], { at: name });
  const menu = (s: Snapshot) => (
    <Menu
      label={`Actions for ${s.name}`}
      items={[
        { label: "Browse", icon: FolderOpen, run: () => navigate(link(s)) },
        {
          label: "Restore",
          icon: RotateCcw,
          needs: undoRight("Restore", bucket),
          run: () => openRestore("Restore a snapshot", { bucket, to: s.name }),
        },
        {
          label: "Remove",
          icon: Trash2,
          danger: true,
          needs,
          run: () => openDialog(<RemoveSnapshot bucket={bucket} name={s.name} />),
        },
      ]}
    />
  );
  return (
    <Card
      title="Snapshots"
      description={held > 0 && `${bytes(held)} are held only by snapshots, and count towards quotas.`}
      actions={
        <Button icon={Plus} needs={needs} onClick={() => openDialog(<AddSnapshot bucket={bucket} />)}>
          Create snapshot
        </Button>
      }
      flush
    >
      <Loaded query={query} rows={2}>
        {({ snapshots }) => (
          <Table
            label="Snapshots"
            rows={snapshots.toReversed()}
            rowKey={(s) => s.name}
            columns={[
              { title: "Name", sort: (s) => s.name, cell: (s) => <a href={link(s)}>{s.name}</a> },
              { title: "Time", cell: (s) => s.time_ms && <Time value={s.time_ms} /> },
              { title: "Name for S3 clients", optional: true, cell: (s) => <code>{s.alias}</code> },
              { title: "", cell: menu },
            ]}
            empty={
              <Empty icon={Camera} title="No snapshots">
                A snapshot keeps the current objects, whatever the period and the space limit are.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}

function Jobs({ bucket }: { bucket: string }) {
  const query = useQuery((signal) => op("undo/jobs", {}, signal), [], { poll: 3000 });
  const jobs = query.data?.jobs.filter((job) => job.bucket === bucket).toReversed() ?? [];
  if (jobs.length === 0 && query.error === undefined) return null;
  const needs = undoRight("Restore", bucket);
  const menu = (job: RestoreJob) => (
    <Menu
      label={`Actions for restore job ${job.id}`}
      items={[
        { label: "Details", icon: Info, run: () => openDialog(<Progress id={job.id} />) },
        isActive(job)
          ? {
              label: "Cancel",
              icon: X,
              needs,
              run: () => cancelJob(job.id),
              command: minikv(["undo", "cancel", job.id]),
            }
          : {
              label: "Undo this restore",
              icon: Undo2,
              needs,
              run: () => undoJob(job),
            },
      ]}
    />
  );
  return (
    <Card title="Restore jobs" flush>
      <Loaded query={query}>
        {() => (
          <Table
            label="Restore jobs"
            rows={jobs}
            rowKey={(job) => job.id}
            columns={[
              {
                title: "Objects",
                cell: (job) => (
                  <span class="planned">
                    <Name value={objectsText(job)} />
                  </span>
                ),
              },
              { title: "State", cell: (job) => <JobState job={job} /> },
              { title: "Result", cell: (job) => countsText(job.counts) },
              { title: "Started", cell: (job) => <Time value={job.started_ms} /> },
              { title: "", cell: menu },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function History({ name: bucket }: { name: string }) {
  const prefix = param("prefix");
  const refusal = useRefusal(undoRight("Read", bucket));
  const load = async (signal: AbortSignal) => (refusal === "" ? op("undo/status", { bucket }, signal) : undefined);
  const query = useQuery(load, [bucket, refusal], { poll: 10_000 });
  const state = query.data?.buckets.find((b) => !b.deleted_ms);
  // A user who has the right only in a folder gets the changes of that folder, without the settings.
  const own = useQuery(async (signal) => (refusal ? findBucket(bucket, signal) : undefined), [bucket, refusal]);
  const commands = [minikv(["undo", "changes", targetOf(bucket, prefix)]), minikv(["undo", "status", bucket])];
  return (
    <SettingsTab name={bucket} command={commands}>
      {refusal && (
        <Loaded query={own}>
          {(found) => <Timeline bucket={bucket} prefix={prefix || (found?.Prefixes?.[0]?.Prefix ?? "")} />}
        </Loaded>
      )}
      <Loaded query={query}>
        {(answer) =>
          answer &&
          state && (
            <>
              {isOn(state) && <Timeline bucket={bucket} prefix={prefix} />}
              <SoftDelete state={state} defaultSeconds={answer.default_seconds} />
              <Snapshots state={state} />
              <Jobs bucket={bucket} />
            </>
          )
        }
      </Loaded>
    </SettingsTab>
  );
}
