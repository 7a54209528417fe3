import { Gauge, Layers, Pause, Play, Scale } from "lucide";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, count, duration, exactBytes, parseBytes, plural } from "../../lib/format";
import { canRebalance, useStatus } from "../../lib/health";
import type { Pool, RebalanceAnswer, RebalanceVolume } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { Menu } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { runAction, toast } from "../../ui/Toast";
import { Badge, Facts, Meter, Stat, Status } from "../../ui/Values";
import { sentence } from "./Health";
import { MoveProgress } from "./MoveProgress";
import { HowToGrow } from "./Nodes";

const needs = "root";

function Start() {
  const plan = useQuery((signal) => op("rebalance/plan", {}, signal), [], { manual: true });
  return (
    <FormDialog
      title="Rebalance now"
      submit="Start"
      done="Rebalancing started"
      onSubmit={() => op("rebalance/start")}
      command={[minikv(["rebalance", "plan"]), minikv(["rebalance", "start"])]}
    >
      <Loaded query={plan} rows={3}>
        {(p) => (
          <>
            {p.moves.length === 0 ? (
              <p>The volumes are balanced, so no shard would move.</p>
            ) : (
              <Facts
                rows={[
                  ["Moves", plural(p.moves.length, "shard")],
                  ["Data to copy", bytes(p.bytes)],
                  ["Time", `about ${duration(Math.max(1, p.eta_seconds))}`],
                  ["Because", [...new Set(p.moves.map((m) => m.detail))].slice(0, 5).map((d) => <p key={d}>{d}</p>)],
                ]}
              />
            )}
            {p.blocked > 0 && (
              <Notice tone="warn">
                {plural(p.blocked, "move")} cannot start, because volumes are down or too few.
              </Notice>
            )}
            {p.notes?.map((note) => (
              <Notice key={note}>{sentence(note)}</Notice>
            ))}
          </>
        )}
      </Loaded>
    </FormDialog>
  );
}

function Limit({ current }: { current: number }) {
  const [text, setText] = useState(exactBytes(current));
  const limit = () => (text.trim() ? parseBytes(text) : 0);
  return (
    <FormDialog
      title="Rate limit"
      submit="Save"
      done="Saved"
      onSubmit={async () => op("rebalance/limit", { bytes_per_second: limit() })}
      command={() => minikv(["rebalance", "limit", String(limit())])}
    >
      <Field label="Bytes per second" hint="For all moves together. Leave it empty for the default.">
        <Input value={text} onChange={setText} />
      </Field>
    </FormDialog>
  );
}

function Replication({ pool }: { pool: Pool }) {
  const [text, setText] = useState(String(pool.replication));
  const [force, setForce] = useState(false);
  const yes = Number(text) < pool.replication;
  const save = async () => {
    const { warnings } = await op("pool/set-replication", { pool: pool.pool, replication: Number(text), yes, force });
    for (const warning of warnings ?? []) toast(sentence(warning), "bad");
  };
  return (
    <FormDialog
      title="Replication factor"
      submit="Save"
      danger={yes}
      confirm={yes ? "fewer replicas" : undefined}
      done="Saved"
      onSubmit={save}
      command={minikv(["pool", "set-replication", text], { yes, force })}
    >
      <Field label="Replicas of all data" hint="Shards are adjusted in the background.">
        <Input type="number" min={1} max={7} required value={text} onChange={setText} />
      </Field>
      <Checkbox label="Allow more replicas than nodes" value={force} onChange={setForce} />
      {yes && <Notice tone="warn">This deletes replicas of all data, so the store survives fewer failures.</Notice>}
    </FormDialog>
  );
}

/** Names a slot of a coded pool as CODE/GROUP/SLOT, like the command line (see object.SplitShard). */
function shardText(shard: number): string {
  if (shard >> 16 === 0) return `Shard ${shard}`;
  return `Slot ${shard >> 20}+${(shard >> 16) & 0xf}/${(shard >> 8) & 0xff}/${shard & 0xff}`;
}

function Load({ volume: v }: { volume: RebalanceVolume }) {
  const up = useStatus().data?.volumes.find((other) => other.number === v.volume)?.up;
  if (up === false) return <Status tone="bad">Down</Status>;
  if (v.slow || v.overloaded) return <Status tone="warn">{v.slow ? "Slow" : "Overloaded"}</Status>;
  return up ? <Status tone="good">Normal</Status> : <span class="muted">Unknown</span>;
}

function Moves({ moves: m }: { moves: RebalanceAnswer }) {
  const name = (volume: number) => {
    const node = m.volumes?.find((v) => v.volume === volume)?.node;
    if (!node) return `volume ${volume}`;
    return m.volumes?.some((v) => v.node === node && v.volume !== volume) ? `disk ${volume} on ${node}` : node;
  };
  return (
    <>
      {m.notes?.map((note) => (
        <Notice key={note}>{sentence(note)}</Notice>
      ))}
      {m.blocked > 0 && (
        <Notice tone="warn">{plural(m.blocked, "move")} cannot start, because volumes are down or too few.</Notice>
      )}
      {m.moving + m.planned > 0 && (
        <Card title="Moves" description={`${count(m.moving)} running, ${count(m.planned)} waiting`} flush>
          <div class="card-body">
            <MoveProgress moves={m} />
          </div>
          {m.shards.length > 0 && (
            <Table
              label="Running moves"
              rows={m.shards}
              rowKey={(s) => s.shard}
              columns={[
                { title: "Shard", cell: (s) => shardText(s.shard) },
                { title: "From", cell: (s) => s.leaving?.map(name).join(", ") },
                { title: "To", cell: (s) => s.joining?.map(name).join(", ") },
                { title: "Reason", cell: (s) => s.detail },
                { title: "Step", optional: true, cell: (s) => s.phase },
                { title: "Copied", numeric: true, cell: (s) => `${bytes(s.bytes)} of ${bytes(s.total_bytes)}` },
              ]}
            />
          )}
        </Card>
      )}
      <Card title="Balance of the volumes" flush>
        <Table
          label="Balance of the volumes"
          rows={m.volumes ?? []}
          rowKey={(v) => v.volume}
          columns={[
            {
              title: "Volume",
              cell: (v) => (
                <>
                  <strong>Volume {v.volume}</strong> <span class="muted">on {v.node}</span>
                </>
              ),
            },
            {
              title: "Disk in use",
              width: 260,
              sort: (v) => v.disk_percent,
              cell: (v) => (
                <div class="row space">
                  <Meter value={v.disk_percent} max={100} label={`Disk of volume ${v.volume}`} warn />
                  {Math.round(v.disk_percent)}%
                </div>
              ),
            },
            {
              title: "Shards",
              numeric: true,
              sort: (v) => v.shards,
              cell: (v) => (v.planned_shards === v.shards ? v.shards : `${v.shards} → ${v.planned_shards}`),
            },
            {
              title: "Busy",
              numeric: true,
              sort: (v) => v.busy_percent,
              cell: (v) => `${Math.round(v.busy_percent)}%`,
            },
            {
              title: "Load",
              cell: (v) => <Load volume={v} />,
            },
          ]}
        />
      </Card>
    </>
  );
}

const states: Record<string, string> = {
  idle: "Idle",
  planning: "Planning",
  moving: "Moving",
  rebalancing: "Moving",
  paused: "Paused",
};

function ClusterRebalance() {
  const query = useQuery((signal) => op("rebalance/status", {}, signal), [], { poll: 2000 });
  const pools = useQuery((signal) => op("pool/list", {}, signal), [], { poll: 10_000 });
  const [m, pool] = [query.data, pools.data?.pools[0]];
  const verb = m?.state === "paused" ? "resume" : "pause";
  const actions = (
    <>
      <Menu
        items={[
          {
            label: verb === "pause" ? "Pause all moves" : "Resume moves",
            icon: verb === "pause" ? Pause : Play,
            needs,
            run: () =>
              runAction(() => op(`rebalance/${verb}`), verb === "pause" ? "Moves are paused" : "Moves continue"),
            command: minikv(["rebalance", verb]),
          },
          m && {
            label: "Set the rate limit",
            icon: Gauge,
            needs,
            run: () => openDialog(<Limit current={m.limit_bytes_per_second} />),
          },
          pool && {
            label: "Set the replication factor",
            icon: Layers,
            needs,
            run: () => openDialog(<Replication pool={pool} />),
          },
        ]}
      >
        Options
      </Menu>
      <Button kind="primary" icon={Scale} needs={needs} onClick={() => openDialog(<Start />)}>
        Rebalance now
      </Button>
    </>
  );
  return (
    <Page
      title="Rebalancing"
      description="Shards move so that all volumes are about equally full."
      command={minikv(["rebalance", "status"])}
      actions={actions}
      badges={m && <Badge tone={m.auto ? "good" : undefined}>{m.auto ? "Automatic" : "Manual"}</Badge>}
    >
      <Loaded query={query}>
        {(moves) => (
          <>
            <div class="stats">
              <Stat label="State" icon={Scale} value={states[moves.state] ?? moves.state}>
                {plural(moves.moved, "move")} and {bytes(moves.copied_bytes)} under this leader
              </Stat>
              <Stat label="Rate limit" icon={Gauge} value={`${bytes(moves.limit_bytes_per_second)}/s`}>
                for all moves together
              </Stat>
              <Stat label="Replicas" icon={Layers} value={pool?.replication ?? "–"}>
                {pool &&
                  (pool.too_few > 0
                    ? `${plural(pool.too_few, "shard has", "shards have")} fewer`
                    : `of each of ${plural(pool.shards, "shard")}`)}
              </Stat>
            </div>
            <Moves moves={moves} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

export function Rebalance() {
  const status = useStatus();
  if (status.data && canRebalance(status.data)) return <ClusterRebalance />;
  return (
    <Page title="Rebalancing" description="In a cluster, shards move so that all volumes are about equally full.">
      <Loaded query={status}>{() => <HowToGrow />}</Loaded>
    </Page>
  );
}
