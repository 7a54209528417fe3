// The object browser's read-only views: a folder's soft-deleted objects, or the folder at a past moment.
import { Check, Clock, Download, FolderOpen, RotateCcw, Trash2, Undo2 } from "lucide";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { op } from "../../lib/admin";
import { findBucket } from "../../lib/buckets";
import { aws, minikv } from "../../lib/command";
import { visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { Button, LinkButton } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Icon } from "../../ui/Icon";
import { Menu } from "../../ui/Menu";
import { Empty, Loaded, Notice } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { Name, Size, Time } from "../../ui/Values";
import { BucketPage } from "../buckets/BucketPage";
import { downloadCommand } from "../objects/commands";
import { download } from "../objects/download";
import { iconOf } from "../objects/icons";
import { compareKeys } from "../objects/keys";
import { Path, PrefixFilter } from "../objects/list/Toolbar";
import { folderHref, type View } from "../objects/list/view";
import { listCurrent } from "../objects/store";
import { ChooseMoment } from "./ChooseMoment";
import { openRestore } from "./Restore";
import { aliasOf, isOn, momentText, periodText, targetOf, undoRight, useSoftDelete } from "./state";

/** A folder, or an object with the alias from which it can be read. */
interface Item {
  key: string;
  object?: { alias: string; size: number; time: number; by?: string };
}

interface Items {
  items: Item[];
  /** Where the next page begins. */
  next?: string;
}

const limit = 200;

async function listAt({ bucket, folder, filter, at }: View, after: string, signal: AbortSignal): Promise<Items> {
  const alias = aliasOf(bucket, at);
  const page = await listCurrent({ bucket: alias, prefix: folder + filter, delimiter: "/", after, limit, signal });
  const items = page.entries
    .filter(({ key }) => key !== folder)
    .map(({ kind, key, size, modified: time }) =>
      kind === "folder" ? { key } : { key, object: { alias, size, time } },
    );
  return { items, next: page.truncated ? page.last : undefined };
}

async function listDeleted(view: View, token: string, signal: AbortSignal): Promise<Items> {
  const request = { bucket: view.bucket, prefix: view.folder + view.filter, delimiter: "/", token, limit };
  const { objects, prefixes, next } = await op("undo/deleted", request, signal);
  const items: Item[] = [
    ...prefixes.map((key) => ({ key })),
    ...objects.map(({ key, alias, size, deleted_ms: time, user, access_key }) => ({
      key,
      object: { alias, size, time, by: user?.replace(/:[^:]*$/, "") || access_key },
    })),
  ];
  if (items.length === 0 && next) return listDeleted(view, next, signal);
  return { items: items.sort((a, b) => compareKeys(a.key, b.key)), next };
}

function restore({ bucket, at }: View, prefix: string, exact?: boolean): Promise<void> {
  if (at) return openRestore("Restore to this moment", { bucket, prefix, exact, to: at });
  return openRestore("Undelete", { bucket, prefix, exact, undelete: true });
}

function columnsOf(view: View): Column<Item>[] {
  const nameOf = ({ key }: Item) => key.slice(view.folder.length) || "(this folder)";
  const name = (item: Item) => {
    const content = (
      <>
        <Icon icon={iconOf(item.key)} />
        <Name value={nameOf(item)} />
      </>
    );
    if (item.object) return <span class="row">{content}</span>;
    return (
      <a class="row" href={folderHref(view, item.key)}>
        {content}
      </a>
    );
  };
  const menu = (item: Item) => {
    const ref = item.object && { bucket: item.object.alias, key: item.key };
    return (
      <Menu
        label={`Actions for ${visible(nameOf(item))}`}
        items={[
          {
            label: view.at ? "Restore" : "Undelete",
            icon: view.at ? RotateCcw : Undo2,
            needs: undoRight("Restore", view.bucket),
            run: () => restore(view, item.key, !!ref),
          },
          ref && { label: "Download", icon: Download, command: () => downloadCommand(ref), run: () => download(ref) },
        ]}
      />
    );
  };
  const by: Column<Item> = { title: "By", optional: true, cell: ({ object }) => visible(object?.by ?? "") };
  return [
    { title: "Name", cell: name },
    { title: "Size", numeric: true, width: 110, cell: ({ object }) => object && <Size value={object.size} /> },
    {
      title: view.at ? "Modified" : "Deleted",
      width: 160,
      cell: ({ object }) => object && <Time value={object.time} />,
    },
    ...(view.at ? [] : [by]),
    { title: "", cell: menu },
  ];
}

function List({ view, empty }: { view: View; empty: ComponentChildren }) {
  const [starts, setStarts] = useState<string[]>([]);
  const start = starts.at(-1) ?? "";
  const query = useQuery((signal) => (view.at ? listAt : listDeleted)(view, start, signal), [start]);
  const next = query.data?.next;
  return (
    <>
      <Loaded query={query}>
        {({ items }) => (
          <Table
            label={view.at ? "Objects at that moment" : "Deleted objects"}
            columns={columnsOf(view)}
            rows={items}
            rowKey={(item) => item.key}
            empty={empty}
          />
        )}
      </Loaded>
      {(next || start) && (
        <div class="table-more row">
          <Button disabled={!start} onClick={() => setStarts(starts.slice(0, -1))}>
            Previous
          </Button>
          <span class="muted">Page {starts.length + 1}</span>
          <Button disabled={!next} onClick={() => next && setStarts([...starts, next])}>
            Next
          </Button>
        </div>
      )}
    </>
  );
}

export function Past({ view }: { view: View }) {
  const { bucket: name, folder, filter, at } = view;
  const bucket = useQuery((signal) => findBucket(name, signal), [name]).data;
  const state = useSoftDelete(name).data;
  const prefix = folder + filter;
  const present = href(["buckets", name], { prefix: folder });
  const action = (
    <Button
      kind="primary"
      icon={at ? RotateCcw : Undo2}
      needs={undoRight("Restore", name)}
      onClick={() => restore(view, prefix)}
    >
      {at ? `Restore ${filter ? "these objects" : folder ? "this folder" : "this bucket"}` : "Undelete all"}
    </Button>
  );
  const command = at
    ? aws(["s3", "ls", `s3://${aliasOf(name, at)}/${prefix}`])
    : minikv(["undo", "ls", targetOf(name, prefix)]);
  const back = !state?.deleted_ms && <LinkButton href={present}>Show current objects</LinkButton>;
  const settings = <LinkButton href={href(["buckets", name, "history"])}>Soft delete settings</LinkButton>;
  const empty = at ? (
    <Empty icon={FolderOpen} title="There were no objects here" />
  ) : state && !isOn(state) ? (
    <Empty icon={Trash2} title="Soft delete is off" action={settings}>
      This bucket does not keep deleted objects.
    </Empty>
  ) : (
    <Empty icon={Trash2} title="No deleted objects here">
      {state && `Deleted objects are kept for ${periodText(state.seconds)}.`}
    </Empty>
  );
  return (
    <BucketPage name={name} bucket={bucket} actions={action} command={command}>
      {at && (
        <Notice title={`As of ${visible(momentText(at))}`}>
          <p>
            This view is read-only. Any S3 client can read it as the bucket <code>{visible(aliasOf(name, at))}</code>.
          </p>
          <div>{back}</div>
        </Notice>
      )}
      {!!state?.deleted_ms && <Notice tone="warn">This bucket is deleted. A restore creates it again.</Notice>}
      <section class="card past-browser" aria-label={at ? "Folder at that moment" : "Deleted objects of the folder"}>
        <div class="object-toolbar">
          <Path view={view} />
          <div class="object-tools">
            <PrefixFilter view={view} />
            {!at && (
              <Button icon={Check} aria-pressed onClick={() => location.assign(present)}>
                <span class="word">Show deleted</span>
              </Button>
            )}
            <Button icon={Clock} onClick={() => openDialog(<ChooseMoment bucket={name} folder={folder} />)}>
              <span class="word">As of</span>
            </Button>
          </div>
        </div>
        <List key={JSON.stringify([name, folder, filter, at])} view={view} empty={empty} />
      </section>
    </BucketPage>
  );
}
