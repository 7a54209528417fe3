// The disks of all nodes, the pools on them, and the store's storage settings.
import { ArrowDownToLine, Calculator, Pencil, Plus, Replace, RotateCcw, Trash2 } from "lucide";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, count, plural, visible } from "../../lib/format";
import { isCluster, useStatus } from "../../lib/health";
import { isDenied } from "../../lib/http";
import type { Disk, StatusSoftDelete, StatusVolume, StorageSetting } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { user } from "../../lib/session";
import { Button } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Menu } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { Loaded, Notice, type Tone } from "../../ui/States";
import { Table } from "../../ui/Table";
import { runAction } from "../../ui/Toast";
import { Meter, Status } from "../../ui/Values";
import { Row } from "../buckets/Editor";
import { sentence } from "../cluster/Health";
import { MoveProgress } from "../cluster/MoveProgress";
import { EditPeriod } from "../history/Period";
import { periodText } from "../history/state";
import { AddDisk, DrainDisk, RemoveDisk } from "./DiskActions";
import { DiskUse } from "./DiskUse";
import { Pools } from "./Pools";
import { codeText, compressionText, EditStorage, Savings } from "./settings";

const needs = "root";

const healths: Record<string, [Tone, string]> = {
  failed: ["bad", "Failed"],
  missing: ["bad", "Missing"],
  unreachable: ["bad", "Unreachable"],
  pending: ["info", "Used after a restart"],
  unused: ["warn", "Unused"],
};

function stateOf(d: Disk): [Tone, string] {
  if (d.replaced_by) return ["info", `Being replaced by disk ${d.replaced_by}`];
  if (d.health !== "up") return healths[d.health] ?? ["warn", d.health];
  if (d.state === "draining") return ["info", d.shards > 0 ? "Draining" : "Drained"];
  if (d.state && d.state !== "in") return ["info", "Out of service"];
  return d.full ? ["warn", "Full"] : ["good", "In service"];
}

const nameOf = (d: Disk) => (d.number ? `disk ${d.number}` : visible(d.path));

function DiskMenu({ disk, nodes }: { disk: Disk; nodes: string[] }) {
  const { number, health, state } = disk;
  const node = String(number);
  return (
    <Menu
      label={`Actions for ${nameOf(disk)}`}
      items={[
        (health === "unused" || health === "failed") && {
          label: health === "unused" ? "Add to the store" : "Use it again",
          icon: Plus,
          needs,
          run: () => openDialog(<AddDisk nodes={nodes} disk={disk} />),
        },
        number > 0 && {
          label: "Replace",
          icon: Replace,
          needs,
          run: () => openDialog(<AddDisk nodes={nodes} disk={disk} replace />),
        },
        state === "in" && {
          label: "Drain",
          icon: ArrowDownToLine,
          needs,
          run: () => openDialog(<DrainDisk disk={disk} />),
        },
        state === "draining" &&
          !disk.replaced_by && {
            label: "Return to service",
            icon: RotateCcw,
            needs,
            run: () => runAction(() => op("node/add", { node }), `Disk ${number} is in service`),
            command: minikv(["node", "add", node]),
          },
        !!(number || disk.id) && {
          label: "Remove",
          icon: Trash2,
          danger: true,
          needs,
          run: () => openDialog(<RemoveDisk disk={disk} />),
        },
      ]}
    />
  );
}

function DiskTable({ disks, nodes }: { disks: Disk[]; nodes: string[] }) {
  const volumes = useStatus().data?.volumes ?? [];
  const several = volumes.length > 1;
  const placed = useQuery(async (signal) => (several ? (await op("node/list", {}, signal)).volumes : []), [several], {
    poll: 5000,
  });
  const state = (d: Disk) => {
    const { slow, damaged } = volumes.find((v) => v.number === d.number) ?? {};
    const missing = placed.data?.find((p) => p.volume === d.number)?.missing;
    const problems = [
      slow && "Slow",
      damaged && plural(damaged, "damaged range"),
      missing && plural(missing, "missing replica"),
    ];
    return (
      <div class="two-lines">
        <Status tone={stateOf(d)[0]}>{stateOf(d)[1]}</Status>
        {problems.filter(Boolean).map((problem) => (
          <Status key={problem} tone="warn">
            {problem}
          </Status>
        ))}
      </div>
    );
  };
  const name = (d: Disk) => (
    <div class="two-lines">
      <span>
        <strong>{d.number ? `Disk ${d.number}` : "Directory"}</strong>
        {nodes.length > 0 && <span class="muted"> on {d.node}</span>}
      </span>
      <code class="muted wraps">{visible(d.path)}</code>
    </div>
  );
  const space = (d: Disk) => {
    const volume = volumes.find((v) => v.number === d.number && v.up);
    if (d.health !== "up") return undefined;
    return (
      <div class="row space">
        {volume && <Meter value={volume.disk_percent} max={100} label={`Space in use on ${nameOf(d)}`} warn />}
        <span class="small nowrap">
          {volume && `${Math.round(volume.disk_percent)}% full, `}
          {bytes(d.free)} free
        </span>
      </div>
    );
  };
  return (
    <Table
      label="Disks"
      rows={disks}
      rowKey={(d) => `${d.node} ${d.number} ${d.path}`}
      columns={[
        { title: "Disk", sort: (d) => d.number, cell: name },
        { title: "State", cell: state },
        { title: "Space", width: 280, sort: (d) => d.free, cell: space },
        { title: "Data files", numeric: true, sort: (d) => d.used, cell: (d) => d.health === "up" && bytes(d.used) },
        { title: "Shards", numeric: true, sort: (d) => d.shards, cell: (d) => count(d.shards) },
        { title: "Metadata", optional: true, cell: (d) => d.metadata && "Has a copy" },
        { title: "", cell: (d) => <DiskMenu disk={d} nodes={nodes} /> },
      ]}
    />
  );
}

function StorageSettings() {
  const query = useQuery((signal) => op("storage/show", {}, signal), []);
  const value = (s: StorageSetting, text: string, own: boolean) =>
    own || !(s.bucket || s.class) ? text : <span class="muted">{text} (inherited)</span>;
  const scope = ({ bucket }: StorageSetting) =>
    bucket ? <a href={href(["buckets", bucket, "settings"])}>{bucket}</a> : <strong>The store</strong>;
  const code = (s: StorageSetting) => (
    <>
      {value(s, codeText(s.code), s.own_code)}{" "}
      {s.removed_code && <Status tone="warn">The pool {s.removed_code} was removed</Status>}
    </>
  );
  const menu = (s: StorageSetting) => (
    <Menu
      label={`Actions for the storage of ${[s.bucket ?? "the store", s.class].join(" ").trim()}`}
      items={[
        { label: "Edit", icon: Pencil, run: () => openDialog(<EditStorage setting={s} />) },
        !!s.bucket && {
          label: "Savings",
          icon: Calculator,
          run: () => s.bucket && openDialog(<Savings bucket={s.bucket} />),
        },
      ]}
    />
  );
  return (
    <Card title="Storage of new objects" description="A bucket can have its own rule, on its Settings tab." flush>
      <Loaded query={query} rows={2}>
        {({ settings }) => (
          <Table
            label="Storage of new objects"
            rows={settings}
            rowKey={(s) => `${s.bucket} ${s.class}`}
            columns={[
              { title: "Applies to", cell: scope },
              { title: "Storage class", cell: (s) => s.class ?? "All" },
              { title: "Pool", cell: code },
              { title: "Compression", cell: (s) => value(s, compressionText(s.compress), s.own_compress) },
              { title: "", cell: menu },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function SoftDelete({ kept }: { kept: StatusSoftDelete }) {
  const seconds = kept.default_seconds;
  const size = bytes(kept.bytes + kept.metadata_bytes);
  return (
    <Card title="Soft delete" description={`The store keeps ${plural(kept.objects, "object")}, in ${size}.`} flush>
      <Row title="Default period" about="For buckets without a period of their own." value={periodText(seconds)}>
        <Button
          icon={Pencil}
          label="Edit default period"
          needs={needs}
          onClick={() => openDialog(<EditPeriod seconds={seconds} />)}
        >
          Edit
        </Button>
      </Row>
    </Card>
  );
}

/** The list of disks needs a leader. Without one, the status still has their volumes. */
const diskOf = (v: StatusVolume): Disk => ({
  ...v,
  path: "",
  health: v.up ? "up" : "unreachable",
  state: undefined,
  metadata: false,
});

export function Disks() {
  const status = useStatus().data;
  const query = useQuery((signal) => op("disk/list", {}, signal), [], { poll: 3000 });
  const withVolumes = status && isCluster(status) ? status.nodes.filter((n) => n.roles?.includes("volume")) : [];
  const nodes = withVolumes.map((n) => n.node);
  const leaderless = status && !status.counts && !query.data;
  const moves = status?.rebalance;
  return (
    <Page
      title="Disks and pools"
      description="Where objects are stored, and which failures they survive."
      command={[minikv(["disk", "list"]), minikv(["pool", "list"]), minikv(["storage", "show"])]}
      actions={
        <Button kind="primary" icon={Plus} needs={needs} onClick={() => openDialog(<AddDisk nodes={nodes} />)}>
          Add disk
        </Button>
      }
    >
      <Loaded query={query}>
        {({ disks }) => (
          <>
            {disks.map(
              (d) =>
                d.advice && (
                  <Notice key={d.advice} tone={["bad", "warn"].includes(stateOf(d)[0]) ? "warn" : "info"}>
                    {sentence(visible(d.advice))}
                  </Notice>
                ),
            )}
            {moves && moves.moving + moves.planned > 0 && (
              <Card title="Moving data">
                <MoveProgress moves={moves} />
              </Card>
            )}
            <Card title="Disks" description="Each disk holds the volume of the same number." flush>
              <DiskTable disks={disks} nodes={nodes} />
            </Card>
          </>
        )}
      </Loaded>
      {leaderless && (
        <Card title="Disks" flush>
          <DiskTable disks={status.volumes.map(diskOf)} nodes={nodes} />
        </Card>
      )}
      {status?.disk_use && <DiskUse use={status.disk_use} />}
      {!leaderless && !isDenied(query.error) && <Pools />}
      {!leaderless && user().root && <StorageSettings />}
      {status?.soft_delete && <SoftDelete kept={status.soft_delete} />}
    </Page>
  );
}
