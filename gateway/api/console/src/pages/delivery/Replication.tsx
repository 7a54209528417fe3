// A bucket's remotes, with their rules and the state of replication.
import { CopyCheck, Pencil, Plus, RefreshCw, ScanSearch, SkipForward, Trash2 } from "lucide";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, count, plural, visible } from "../../lib/format";
import type { Remote, ReplicationRule, Replication as State } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Menu } from "../../ui/Menu";
import { Card } from "../../ui/Page";
import { Empty, Loaded, Notice, type Tone } from "../../ui/States";
import { Table } from "../../ui/Table";
import { toastError } from "../../ui/Toast";
import { Facts, Name, Status, Time } from "../../ui/Values";
import { SettingsTab } from "../buckets/SettingsTab";
import { editReplicationRule } from "./EditReplicationRule";
import {
  AddReplication,
  EditRemote,
  RemoveRemote,
  RemoveRule,
  Resume,
  Resync,
  SkipParked,
  Verify,
} from "./ReplicationActions";
import { Role } from "./Standby";
import { lagText } from "./WorkerTable";

const mayChange = (bucket: string) => ({ action: "admin:SetBucketTarget", resource: `arn:aws:s3:::${bucket}` });

const states: Record<string, [Tone, string]> = {
  "in-sync": ["good", "In sync"],
  sending: ["info", "Sending"],
  failing: ["bad", "Failing"],
  degraded: ["warn", "Degraded"],
  paused: ["warn", "Paused"],
  standby: ["info", "Resting at the standby"],
};

function StateFacts({ state: s }: { state: State }) {
  const [tone, word] = states[s.state] ?? ["info", s.state];
  const scan = s.scan && (
    <>
      {plural(s.scan.examined, "key")} examined, {s.scan.ended_ms ? "ended " : "running; began "}
      <Time value={s.scan.ended_ms ?? s.scan.started_ms} />
    </>
  );
  return (
    <Facts
      rows={[
        [
          "State",
          <Status key="state" tone={tone}>
            {word}
          </Status>,
        ],
        ["Lag", lagText(s.pending, s.lag_seconds)],
        ["Sent", `${plural(s.sent_objects, "object")}, ${bytes(s.sent_bytes)}`],
        !!s.bandwidth && ["Bandwidth limit", `${bytes(s.bandwidth)}/s`],
        s.scan && [s.scan.resync ? "Resync" : "Scan", scan],
        s.skipped > 0 && ["Skipped changes", count(s.skipped)],
      ]}
    />
  );
}

function Problems({ state: s }: { state: State }) {
  const needs = mayChange(s.bucket);
  const skip = (key?: string) => openDialog(<SkipParked replication={s} objectKey={key} />);
  return (
    <>
      {s.state === "paused" && (
        <Notice tone="warn" title="Paused, because the store was restored from a backup">
          <div>
            <Button needs={needs} onClick={() => openDialog(<Resume replication={s} />)}>
              Resume
            </Button>
          </div>
        </Notice>
      )}
      {s.error && s.state !== "paused" && (
        <Notice tone="warn" title="Changes wait, and are retried">
          {visible(s.error)}
        </Notice>
      )}
      {s.parked + s.lost + s.omitted > 0 && (
        <Notice tone="warn" title="The remote lacks some changes">
          {s.parked > 0 && <p>Parked: {plural(s.parked, "change")} that the remote refuses. They are retried.</p>}
          {s.lost > 0 && <p>Lost: {plural(s.lost, "change")}. A scan sends the objects, but deletes nothing.</p>}
          {s.omitted > 0 && (
            <p>
              Left out: {plural(s.omitted, "object")}. The last is {visible(`${s.omitted_key}: ${s.omitted_reason}`)}
            </p>
          )}
          <div>
            <Button needs={needs} onClick={() => skip()}>
              Skip and acknowledge
            </Button>
          </div>
        </Notice>
      )}
      {s.notes?.map((note) => (
        <Notice key={note} tone="info">
          {visible(note.charAt(0).toUpperCase() + note.slice(1))}.
        </Notice>
      ))}
      {s.parked_keys && (
        <div class="card">
          <Table
            label={`Parked keys of ${s.remote}`}
            rows={s.parked_keys}
            rowKey={(p) => p.key}
            columns={[
              { title: "Parked key", cell: (p) => <Name value={p.key} /> },
              { title: "Error", cell: (p) => <span class="wraps">{visible(p.error)}</span> },
              { title: "Since", cell: (p) => <Time value={p.since_ms} /> },
              {
                title: "",
                cell: (p) => (
                  <Button
                    kind="quiet"
                    icon={SkipForward}
                    label={`Skip ${visible(p.key)}`}
                    needs={needs}
                    onClick={() => skip(p.key)}
                  />
                ),
              },
            ]}
          />
        </div>
      )}
    </>
  );
}

function RuleTable({ rules }: { rules: ReplicationRule[] }) {
  const objects = ({ prefix, tags = {} }: ReplicationRule) => {
    const filters = [...(prefix ? [`${prefix}*`] : []), ...Object.entries(tags).map((tag) => tag.join("="))];
    return <span class="wraps">{visible(filters.join(", ")) || "All"}</span>;
  };
  const edit = ({ bucket, id }: ReplicationRule) =>
    editReplicationRule(bucket, id, !rules.some((r) => r.enabled && r.id !== id)).catch(toastError);
  const actions = (r: ReplicationRule) => (
    <>
      <Button
        kind="quiet"
        icon={Pencil}
        label={`Edit the rule ${visible(r.id)}`}
        needs={{ action: "s3:PutReplicationConfiguration", resource: r.bucket }}
        onClick={() => edit(r)}
      />
      <Button
        kind="quiet"
        icon={Trash2}
        label={`Remove the rule ${visible(r.id)}`}
        needs={mayChange(r.bucket)}
        onClick={() => openDialog(<RemoveRule rule={r} last={rules.length === 1} />)}
      />
    </>
  );
  return (
    <div class="card">
      <Table
        label={`Rules of ${rules[0]?.remote}`}
        rows={rules}
        rowKey={(r) => r.id}
        columns={[
          { title: "Rule", cell: (r) => <Name value={r.enabled ? r.id : `${r.id} (disabled)`} /> },
          { title: "Objects", cell: objects },
          { title: "Existing objects", cell: (r) => (r.existing ? "Sent" : "Not sent") },
          { title: "Deletions", cell: (r) => (r.deletes ? "Sent" : "Not sent") },
          { title: "", cell: actions },
        ]}
      />
    </div>
  );
}

function RemoteCard({ remote, rules, state }: { remote: Remote; rules: ReplicationRule[]; state?: State }) {
  const needs = mayChange(remote.bucket);
  const sends = state && (!state.pair || state.pair.role === "primary");
  const actions = (
    <>
      {sends && (
        <Button icon={ScanSearch} needs={needs} onClick={() => openDialog(<Verify replication={state} />)}>
          Verify
        </Button>
      )}
      <Menu
        label={`Actions for ${remote.name}`}
        items={[
          sends && { label: "Resync", icon: RefreshCw, needs, run: () => openDialog(<Resync replication={state} />) },
          {
            label: "Edit credentials and limit",
            icon: Pencil,
            needs,
            run: () => openDialog(<EditRemote remote={remote} />),
          },
          !state?.pair && {
            label: "Remove",
            icon: Trash2,
            danger: true,
            needs,
            unavailable: rules.length > 0 ? "Remove its rules. The remote goes with the last one." : undefined,
            run: () => openDialog(<RemoveRemote remote={remote} />),
          },
        ]}
      />
    </>
  );
  const url = <span class="wraps">{visible(`${remote.endpoint}/${remote.remote_bucket}`)}</span>;
  // Remotes that mc has added are named by a random ID.
  const unnamed = /^[0-9a-f]{8}[0-9a-f-]*$/.test(remote.name ?? "");
  const title = unnamed ? `${remote.remote_bucket} at ${remote.endpoint?.replace(/^\w+:\/\//, "")}` : remote.name;
  return (
    <Card title={title} description={unnamed ? `Remote ${remote.name}` : url} actions={actions}>
      {state?.pair && <Role pair={state.pair} />}
      {sends && <StateFacts state={state} />}
      {state ? <Problems state={state} /> : <p class="muted">No enabled rule uses this remote.</p>}
      {rules.length > 0 && <RuleTable rules={rules} />}
    </Card>
  );
}

async function load(bucket: string, signal: AbortSignal) {
  const [{ remotes }, { rules }, { replications }] = await Promise.all([
    op("remote/list", { bucket }, signal),
    op("replicate/list", { bucket }, signal),
    op("replicate/status", { bucket }, signal),
  ]);
  return { remotes, rules, replications };
}

export function Replication({ name: bucket }: { name: string }) {
  const query = useQuery((signal) => load(bucket, signal), [bucket], { poll: 3000 });
  const paired = query.data?.replications.find((r) => r.pair)?.remote;
  const usable = query.data?.remotes.filter((r) => r.name !== paired) ?? [];
  const add = (
    <Button
      kind="primary"
      icon={Plus}
      needs={mayChange(bucket)}
      onClick={() => openDialog(<AddReplication bucket={bucket} remotes={usable} />)}
    >
      Add replication
    </Button>
  );
  return (
    <SettingsTab
      name={bucket}
      command={minikv(["replicate", "status", bucket])}
      actions={!!query.data?.remotes.length && add}
    >
      <Loaded query={query}>
        {({ remotes, rules, replications }) =>
          remotes.length === 0 ? (
            <Card>
              <Empty icon={CopyCheck} title="This bucket is not replicated" action={add}>
                Replication keeps a copy on any S3 server. For a standby with failover in a second minikv store, see
                minikv replicate standby --help.
              </Empty>
            </Card>
          ) : (
            remotes.map((remote) => (
              <RemoteCard
                key={remote.name}
                remote={remote}
                rules={rules.filter((r) => r.remote === remote.name)}
                state={replications.find((r) => r.remote === remote.name)}
              />
            ))
          )
        }
      </Loaded>
    </SettingsTab>
  );
}
