// The disk space that the store's files take, by purpose.
import { bytes } from "../../lib/format";
import type { StatusDiskUse } from "../../lib/ops.gen";
import { Card } from "../../ui/Page";
import { Table } from "../../ui/Table";
import { Meter, Size } from "../../ui/Values";

export function DiskUse({ use }: { use: StatusDiskUse }) {
  const parts = [
    { name: "Objects", size: use.objects, about: "All versions of the stored objects" },
    { name: "History", size: use.history, about: "Kept by soft delete and snapshots" },
    { name: "Uploads", size: use.uploads, about: "Parts of incomplete uploads" },
    { name: "Reclaimable", size: use.reclaimable, about: "Deleted, and not yet freed" },
    { name: "Metadata", size: use.metadata, about: "Database, Raft log and indexes" },
    { name: "Preallocated", size: use.preallocated, about: "Ballast, and room for the next writes" },
  ];
  const missing = use.missing ? ` Not included, for lack of a report: ${use.missing.join(", ")}.` : "";
  return (
    <Card
      title="Space on disk"
      description={`The store's files take ${bytes(use.total)}, with replicas and parity.${missing}`}
      flush
    >
      <Table
        label="Space on disk"
        rows={parts}
        rowKey={(p) => p.name}
        columns={[
          { title: "Purpose", cell: (p) => <strong>{p.name}</strong> },
          { title: "Size", numeric: true, cell: (p) => <Size value={p.size} /> },
          { title: "Share", cell: (p) => <Meter value={p.size} max={use.total} label={`Share of ${p.name}`} /> },
          { title: "Contents", cell: (p) => p.about },
        ]}
      />
    </Card>
  );
}
