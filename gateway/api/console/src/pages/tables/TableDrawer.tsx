import { minikv } from "../../lib/command";
import { count, visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href, setParams } from "../../lib/router";
import { CodeBlock, ShowCommand } from "../../ui/Command";
import { Drawer } from "../../ui/Page";
import { Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Badge, Copyable, Facts, Time } from "../../ui/Values";
import { folderOf } from "../objects/keys";
import type { TableEntry } from "./catalog";
import { loadMetadata, type Metadata, type Snapshot } from "./metadata";

/** IDs can repeat in a damaged file, so these tables use the index as the row key. */
const numbered = <T,>(rows: T[]) => rows.map((row, position) => ({ ...row, position }));

function Schema({ columns }: Metadata) {
  return (
    <>
      <h3>Schema</h3>
      <Table
        label="Schema"
        rows={numbered(columns)}
        rowKey={(c) => c.position}
        columns={[
          {
            title: "Column",
            cell: (c) => (
              <>
                <code>{visible(c.name)}</code>
                {c.doc && <p class="hint">{visible(c.doc)}</p>}
              </>
            ),
          },
          { title: "Type", cell: (c) => visible(c.type) + (c.required ? ", required" : "") },
        ]}
      />
    </>
  );
}

function SnapshotName({ id, refs }: Snapshot) {
  return (
    <span class="row wrap">
      <code>{visible(id)}</code>
      {refs.map((ref) => (
        <Badge key={ref}>{visible(ref)}</Badge>
      ))}
    </span>
  );
}

function Snapshots({ snapshots }: Metadata) {
  return (
    <>
      <h3>Snapshots</h3>
      <Table
        label="Snapshots"
        rows={numbered(snapshots)}
        rowKey={(s) => s.position}
        empty={<p class="muted">Nothing has been written to the table.</p>}
        columns={[
          { title: "Snapshot", cell: (s) => <SnapshotName {...s} /> },
          { title: "Created", cell: (s) => s.time !== undefined && <Time value={s.time} /> },
          { title: "Operation", cell: (s) => visible(s.operation) },
          { title: "Rows", cell: (s) => (/^\d{1,15}$/.test(s.rows) ? count(Number(s.rows)) : visible(s.rows)) },
        ]}
      />
    </>
  );
}

function Details({ table, metadata }: { table: TableEntry; metadata: Metadata }) {
  const { format, location, partitions, queries, properties } = metadata;
  return (
    <div class="stack table-details">
      <Facts
        rows={[
          ["Location", <Copyable key="location" value={location} label="location" />],
          ["Format version", visible(format)],
          partitions.length > 0 && ["Partitioned by", visible(partitions.join(", "))],
        ]}
      />
      <Schema {...metadata} />
      {table.kind === "table" && <Snapshots {...metadata} />}
      {queries.map(([dialect, sql], i) => (
        <div class="stack tight" key={i}>
          <h3>Query for {visible(dialect)}</h3>
          <CodeBlock text={sql} label="Copy query" />
        </div>
      ))}
      {properties.length > 0 && (
        <>
          <h3>Properties</h3>
          <Table
            label="Properties"
            rows={properties}
            rowKey={([name]) => name}
            columns={[
              { title: "Name", cell: ([name]) => <code>{visible(name)}</code> },
              { title: "Value", cell: ([, value]) => visible(value) },
            ]}
          />
        </>
      )}
    </div>
  );
}

export function TableDrawer({ bucket, table }: { bucket: string; table: TableEntry }) {
  const load = async (signal: AbortSignal) => (table.problem ? undefined : loadMetadata(bucket, table, signal));
  const query = useQuery(load, [bucket, table.metadata]);
  const key = table.metadata || table.key;
  return (
    <Drawer
      title={visible(table.name)}
      subtitle={
        <a href={href(["buckets", bucket], { prefix: folderOf(key), key })}>
          {table.metadata ? "Open the metadata file" : "Open the entry"}
        </a>
      }
      onClose={() => setParams({ table: undefined })}
    >
      {table.problem && <Notice tone="warn">{table.problem}</Notice>}
      <Loaded query={query}>{(metadata) => metadata && <Details table={table} metadata={metadata} />}</Loaded>
      <ShowCommand command={minikv(["table", "ls", `${bucket}/${table.name}`], { table: true })} />
    </Drawer>
  );
}
