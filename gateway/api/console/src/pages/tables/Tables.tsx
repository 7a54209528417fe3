// The Iceberg tables and views of a bucket.

import { TableProperties } from "lucide";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { minikv } from "../../lib/command";
import { plural, visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href, param, withParams } from "../../lib/router";
import { session } from "../../lib/session";
import { Input } from "../../ui/Field";
import { Card } from "../../ui/Page";
import { Empty, Loaded, NoMatch, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Status, Time } from "../../ui/Values";
import { SettingsTab } from "../buckets/SettingsTab";
import { Connect } from "./Connect";
import { type Catalog, findTables, type TableEntry } from "./catalog";
import { TableDrawer } from "./TableDrawer";
import "./tables.css";

/** Each folder and each entry takes a request. */
const limits = { folders: 1000, entries: 2000 };

function Gaps({ cut, denied }: Catalog) {
  if (!cut && denied.length === 0) return null;
  const [first = ""] = denied;
  return (
    <Notice tone="warn" title="The list may be incomplete">
      {cut && <p>The bucket has more folders or tables than the console examines. minikv table ls lists all tables.</p>}
      {denied.length > 0 && (
        <p>
          You may not list {first ? `${plural(denied.length, "folder")}, such as ${visible(first)}` : "the bucket"}.
        </p>
      )}
    </Notice>
  );
}

function Files({ bucket, table }: { bucket: string; table: TableEntry }) {
  const [folder] = table.folders;
  if (folder === undefined) return null;
  return <a href={href(["buckets", bucket], { prefix: folder })}>{visible(folder)}</a>;
}

function List({ bucket, tables, empty }: { bucket: string; tables: TableEntry[]; empty: ComponentChildren }) {
  return (
    <Table
      label="Tables"
      rows={tables}
      rowKey={(t) => t.name}
      selected={param("table")}
      empty={empty}
      columns={[
        {
          title: "Name",
          sort: (t) => t.name,
          cell: (t) => <a href={withParams({ table: t.name })}>{visible(t.name)}</a>,
        },
        {
          title: "Type",
          width: 104,
          sort: (t) => t.kind ?? "",
          cell: (t) => t.kind ?? <Status tone="warn">unknown</Status>,
        },
        { title: "Changed", sort: (t) => t.changed, cell: (t) => <Time value={t.changed} /> },
        { title: "Files", optional: true, cell: (t) => <Files bucket={bucket} table={t} /> },
      ]}
    />
  );
}

export function Tables({ name: bucket }: { name: string }) {
  const query = useQuery((signal) => findTables(bucket, limits, signal), [bucket]);
  const [filter, setFilter] = useState("");
  const all = query.data?.tables ?? [];
  const matching = all.filter(({ name }) => name.toLowerCase().includes(filter.trim().toLowerCase()));
  const open = all.find(({ name }) => name === param("table"));
  const empty =
    all.length > 0 ? (
      <NoMatch clear={() => setFilter("")} />
    ) : (
      <Empty icon={TableProperties} title="No tables found">
        Connect an engine to create one.
      </Empty>
    );
  return (
    <SettingsTab name={bucket} command={minikv(["table", "ls", bucket])}>
      {!session().iceberg && <Notice tone="warn">Engines cannot connect, because the setting iceberg is off.</Notice>}
      {query.data && <Gaps {...query.data} />}
      <Card
        title="Iceberg tables and views"
        actions={
          all.length > 0 && <Input label="Filter tables" placeholder="Filter" value={filter} onChange={setFilter} />
        }
        flush
      >
        <Loaded query={query}>{() => <List bucket={bucket} tables={matching} empty={empty} />}</Loaded>
      </Card>
      <Connect bucket={bucket} />
      {open && <TableDrawer key={open.key} bucket={bucket} table={open} />}
    </SettingsTab>
  );
}
