import { Database, Folder, FolderOpen, Plus, Settings } from "lucide";
import { useState } from "preact/hooks";
import { parseAddress } from "../../lib/address";
import { type Bucket, listBuckets } from "../../lib/buckets";
import { aws, minikv } from "../../lib/command";
import { bytes, count, plural } from "../../lib/format";
import { useAnyAllowed, useCreatePermission } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href, navigate, param, setParams } from "../../lib/router";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Filter, Input } from "../../ui/Field";
import { Icon } from "../../ui/Icon";
import { Menu } from "../../ui/Menu";
import { Card, Page } from "../../ui/Page";
import { Empty, Loaded, NoMatch } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { Badge, Meter, Name, Time } from "../../ui/Values";
import { DeletedBuckets } from "../history/DeletedBuckets";
import { BucketBadges } from "./BucketPage";
import { createBucket } from "./CreateBucket";
import { listSpace, type Space } from "./space";
import { bucketTabs } from "./tabs";
import "./buckets.css";

function OpenByName() {
  const [path, setPath] = useState("");
  const { bucket: name, key: prefix } = parseAddress(path.trim());
  return (
    <FormDialog
      title="Open a bucket by name"
      submit="Open"
      command={aws(["s3", "ls", `s3://${name}/${prefix}`])}
      onSubmit={async () => navigate(href(["buckets", name], { prefix }))}
    >
      <Field label="Bucket or folder" hint="For a bucket that is not in the list, such as one of another account.">
        <Input value={path} onChange={setPath} placeholder="bucket/folder/" required />
      </Field>
    </FormDialog>
  );
}

/** For the store's root, the list also has the buckets of other accounts, which it cannot open. */
type Row = Bucket & { space?: Space; closed?: boolean };

async function listRows(signal: AbortSignal): Promise<Row[]> {
  const listed = listBuckets(signal);
  const [buckets, spaces] = await Promise.all([listed, listSpace(signal, listed)]);
  const rows = new Map(buckets.map((b): [string, Row] => [b.Name, b]));
  for (const space of spaces) {
    const other = { Name: space.name, List: false, Read: false, Write: false, closed: true };
    rows.set(space.name, { ...(rows.get(space.name) ?? other), space });
  }
  return [...rows.values()].sort((a, b) => sizeOf(b) - sizeOf(a));
}

const sizeOf = (row: Row): number => row.space?.size ?? -1;

function BucketName({ bucket }: { bucket: Row }) {
  return (
    <div class="bucket-name">
      <a class="row" href={bucket.closed ? bucket.space?.link : href(["buckets", bucket.Name])}>
        <Icon icon={Database} />
        {bucket.Name}
      </a>
      {!bucket.List &&
        bucket.Prefixes?.map(({ Prefix }) => (
          <a class="row folder" key={Prefix} href={href(["buckets", bucket.Name], { prefix: Prefix })}>
            <Icon icon={Folder} />
            <Name value={Prefix} />
          </a>
        ))}
    </div>
  );
}

function Quota({ bucket: { Name: name, Usage: usage } }: { bucket: Bucket }) {
  if (!usage?.QuotaBytes && !usage?.QuotaObjects) return null;
  const share = Math.max(
    (usage.Bytes + (usage.UploadBytes ?? 0)) / (usage.QuotaBytes || Infinity),
    usage.Objects / (usage.QuotaObjects || Infinity),
  );
  const limits = [
    usage.QuotaBytes && bytes(usage.QuotaBytes),
    usage.QuotaObjects && plural(usage.QuotaObjects, "object"),
  ];
  return (
    <div class="row quota">
      <Meter value={share} max={1} label={`Quota of ${name}`} warn />
      <span class="muted small nowrap">
        {Math.round(share * 100)}% of {limits.filter(Boolean).join(", ")}
      </span>
    </div>
  );
}

function BucketMenu({ name }: { name: string }) {
  const settings = useAnyAllowed(bucketTabs(name).find((tab) => tab.path === "settings")?.needsAny);
  return (
    <Menu
      label={`Actions for ${name}`}
      items={[
        {
          label: "Browse objects",
          icon: FolderOpen,
          run: () => navigate(href(["buckets", name])),
          command: aws(["s3", "ls", `s3://${name}/`]),
        },
        settings && { label: "Settings", icon: Settings, run: () => navigate(href(["buckets", name, "settings"])) },
      ]}
    />
  );
}

const columns: Column<Row>[] = [
  { title: "Name", sort: (b) => b.Name, cell: (b) => <BucketName bucket={b} /> },
  {
    title: "Features",
    cell: (b) => (
      <div class="row wrap features">
        {b.space?.account && <Badge>Account {b.space.account}</Badge>}
        <BucketBadges bucket={b} />
      </div>
    ),
  },
  {
    title: "Objects",
    numeric: true,
    sort: (b) => b.space?.objects ?? -1,
    cell: (b) => b.space && count(b.space.objects),
  },
  {
    title: "Space",
    numeric: true,
    sort: sizeOf,
    cell: (b) => b.space && <span title={b.space.parts}>{bytes(b.space.size)}</span>,
  },
  { title: "Quota", optional: true, cell: (b) => <Quota bucket={b} /> },
  {
    title: "Created",
    optional: true,
    sort: (b) => b.CreationDate ?? "",
    cell: (b) => b.CreationDate && <Time value={b.CreationDate} />,
  },
  {
    title: "",
    cell: (b) => !b.closed && <BucketMenu name={b.Name} />,
  },
];

export function Buckets() {
  const query = useQuery(listRows, [], { poll: 15_000 });
  const filter = param("filter");
  const needs = useCreatePermission(
    "s3:CreateBucket",
    "*",
    query.data?.map((b) => b.Name),
  );
  const create = (
    <Button kind="primary" icon={Plus} needs={needs} onClick={createBucket}>
      Create bucket
    </Button>
  );
  return (
    <Page
      title="Buckets"
      description="Space includes versions, history and incomplete uploads."
      command={minikv(["buckets"])}
      actions={create}
    >
      <div class="toolbar">
        <Filter label="Filter buckets" value={filter} onChange={(value) => setParams({ filter: value })} />
        <Button kind="quiet" icon={FolderOpen} onClick={() => openDialog(<OpenByName />)}>
          Open by name
        </Button>
      </div>
      <Card flush>
        <Loaded query={query}>
          {(all) => (
            <Table
              label="Buckets"
              columns={columns}
              rows={all.filter((b) => b.Name.includes(parseAddress(filter).bucket.toLowerCase()))}
              rowKey={(b) => b.Name}
              empty={
                all.length > 0 ? (
                  <NoMatch clear={() => setParams({ filter: undefined })} />
                ) : (
                  <Empty
                    icon={Database}
                    title="No buckets yet"
                    action={create}
                    command={aws(["s3", "mb", "s3://my-bucket"])}
                  >
                    A bucket holds objects, and has its own access rules and settings.
                  </Empty>
                )
              }
            />
          )}
        </Loaded>
      </Card>
      {query.data && (
        <DeletedBuckets filter={parseAddress(filter).bucket.toLowerCase()} existing={query.data.map((b) => b.Name)} />
      )}
    </Page>
  );
}
