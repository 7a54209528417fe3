// The replicated pool and the erasure-coded ones.
import { Plus, Star, Trash2 } from "lucide";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, plural } from "../../lib/format";
import type { Pool, PoolListAnswer } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { Menu } from "../../ui/Menu";
import { Card } from "../../ui/Page";
import { Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { runAction, toast } from "../../ui/Toast";
import { Badge, Size, Status } from "../../ui/Values";
import { sentence } from "../cluster/Health";

const needs = "root";

function warn({ warnings }: PoolListAnswer): void {
  for (const warning of warnings ?? []) toast(sentence(warning), "info");
}

function explain(code: string): string | undefined {
  const [k, m] = /^(\d+)\+(\d+)$/.exec(code)?.slice(1).map(Number) ?? [];
  if (!k || !m) return undefined;
  const overhead = Number(((k + m) / k).toFixed(2));
  return `Needs ${k + m} disks, survives the loss of ${m}, and uses ${overhead} raw bytes for each byte of data.`;
}

function AddPool({ suggested = "" }: { suggested?: string }) {
  const [text, setText] = useState(suggested);
  const [asDefault, setDefault] = useState(true);
  const [yes, setYes] = useState(false);
  const code = text.trim();
  return (
    <FormDialog
      title="Add an erasure-coded pool"
      submit="Add pool"
      done={`Added the pool ${code}`}
      onSubmit={async () => warn(await op("pool/add", { code, default: asDefault, yes }))}
      command={minikv(["pool", "add", code || "K+M"], { default: asDefault, yes })}
    >
      <p>
        Large objects are split into K data pieces and M parity pieces, each on its own disk. Existing objects stay as
        they are. {suggested && `${suggested} suits the present disks.`}
      </p>
      <Field label="Code" hint={explain(code) ?? "K+M, such as 4+2."}>
        <Input value={text} onChange={setText} placeholder="4+2" mono required />
      </Field>
      <Checkbox label="Make it the default for new objects" value={asDefault} onChange={setDefault} />
      <Checkbox
        label="Accept a pool that survives few failures"
        hint="One that survives only one disk, or not the loss of a node or zone (--yes)."
        value={yes}
        onChange={setYes}
      />
    </FormDialog>
  );
}

function RemovePool({ pool: { code, stripes = 0, bytes: size = 0 } }: { pool: Pool }) {
  return (
    <FormDialog
      title={`Remove the pool ${code}`}
      submit="Remove pool"
      danger
      done={`Removed the pool ${code}`}
      onSubmit={async () => warn(await op("pool/remove", { code }))}
      command={minikv(["pool", "remove", code])}
    >
      <p>Only an empty pool can be removed. Buckets that name it use the default pool afterwards.</p>
      {stripes > 0 && (
        <Notice tone="warn">It still holds {bytes(size)}, including deleted objects that are still kept.</Notice>
      )}
    </FormDialog>
  );
}

function Survives({ pool: { whole, present } }: { pool: Pool }) {
  if (present.text === whole.text) return <>{whole.text}</>;
  return (
    <div class="two-lines">
      <Status tone={present.disks < 0 ? "bad" : "warn"}>Now: {present.text}</Status>
      <span class="muted small">With all disks: {whole.text}</span>
    </div>
  );
}

function PoolMenu({ pool }: { pool: Pool }) {
  const { code } = pool;
  const items = [
    !pool.default &&
      ({
        label: "Make it the default",
        icon: Star,
        needs,
        run: () => runAction(() => op("storage/set", { code }), `New objects use ${code}`),
        command: minikv(["storage", "set"], { code }),
      } as const),
    pool.pool !== 0 &&
      ({
        label: "Remove",
        icon: Trash2,
        danger: true,
        needs,
        run: () => openDialog(<RemovePool pool={pool} />),
      } as const),
  ];
  return items.some(Boolean) ? <Menu label={`Actions for the pool ${code}`} items={items} /> : null;
}

export function Pools() {
  const query = useQuery((signal) => op("pool/list", {}, signal), [], { poll: 5000 });
  const name = (p: Pool) => (
    <div class="row">
      <strong class="nowrap">{p.pool === 0 ? plural(p.replication, "replica") : p.code}</strong>
      {p.default && <Badge tone="good">Default</Badge>}
    </div>
  );
  return (
    <>
      <Card
        title="Pools"
        description="All pools share the disks. Usable space is what fits if all new data goes to that pool."
        actions={
          <Button icon={Plus} needs={needs} onClick={() => openDialog(<AddPool suggested={query.data?.suggested} />)}>
            Add pool
          </Button>
        }
        flush
      >
        <Loaded query={query} rows={2}>
          {({ pools }) => (
            <Table
              label="Pools"
              rows={pools}
              rowKey={(p) => p.pool}
              columns={[
                { title: "Pool", cell: name },
                { title: "Protection", cell: (p) => <Survives pool={p} /> },
                { title: "Overhead", numeric: true, cell: (p) => `${Number(p.overhead.toFixed(2))}×` },
                { title: "Coded data", numeric: true, cell: (p) => p.pool !== 0 && <Size value={p.bytes ?? 0} /> },
                { title: "Usable space", numeric: true, cell: (p) => <Size value={p.usable_bytes} /> },
                { title: "", cell: (p) => <PoolMenu pool={p} /> },
              ]}
            />
          )}
        </Loaded>
      </Card>
      {query.data?.redundancy && <Notice>The store {query.data.redundancy.survives.text}.</Notice>}
      {query.data?.notes?.map((note) => (
        <Notice key={note}>{sentence(note)}</Notice>
      ))}
    </>
  );
}
