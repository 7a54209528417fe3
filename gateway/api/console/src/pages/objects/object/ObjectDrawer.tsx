// The details of one object, or of one of its versions.

import { Download, KeyRound, Link, SearchX, Trash2, Undo2 } from "lucide";
import { useMemo } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { bytes, exactTime, visible } from "../../../lib/format";
import { ApiError } from "../../../lib/http";
import { useQuery } from "../../../lib/query";
import { param, setParams, withParams } from "../../../lib/router";
import { Button, LinkButton } from "../../../ui/Button";
import { ShowCommand } from "../../../ui/Command";
import { openDialog } from "../../../ui/Dialog";
import { Menu } from "../../../ui/Menu";
import { Drawer, Tabs } from "../../../ui/Page";
import { Empty, Loaded, Notice } from "../../../ui/States";
import { Facts } from "../../../ui/Values";
import { momentText } from "../../history/state";
import { actionsFor } from "../actions";
import { selectionOf } from "../bulk/selection";
import { downloadCommand } from "../commands";
import { download } from "../download";
import { nameOf, parentOf } from "../keys";
import { imagesOf, ListedImages } from "../Lightbox";
import { sourceOf, type View } from "../list/view";
import { type Entry, type Head, hasCode, hasStatus, headObject, listVersions, type ObjectRef } from "../store";
import { Access } from "./Access";
import { Metadata } from "./Metadata";
import { Overview } from "./Overview";
import { Preview } from "./Preview";
import { ShareDialog } from "./ShareDialog";
import { Versions } from "./Versions";
import "./object.css";

type Found =
  { state: "present"; head: Head } | { state: "deleted"; marker: Entry } | { state: "missing" | "needs key" };

async function lookUp(object: ObjectRef, signal: AbortSignal): Promise<Found> {
  const { bucket, key, versionId } = object;
  let denied = false;
  try {
    return { state: "present", head: await headObject(object, signal) };
  } catch (error) {
    if (hasCode(error, "InvalidRequest")) return { state: "needs key" };
    if (!hasStatus(error, 403, 404, 405) && !hasCode(error, "InvalidArgument")) throw error;
    denied = hasStatus(error, 403);
  }
  // A user who may list only some prefixes gets 403 for a deleted object too.
  const versions = await listVersions({ bucket, prefix: key, limit: 1, signal }).catch(() => undefined);
  const marker = versions?.entries.find((entry) => entry.key === key && entry.kind === "marker");
  if (marker && !versionId) return { state: "deleted", marker };
  if (!denied) return { state: "missing" };
  const action = versionId ? "s3:GetObjectVersion" : "s3:GetObject";
  throw new ApiError(403, "AccessDenied", `You need the permission ${action} on ${visible(`${bucket}/${key}`)}.`);
}

const close = () => setParams({ key: "", version: "", tab: "" });

const tabs = { "": "Overview", metadata: "Metadata", access: "Access", versions: "Versions" };

interface Props {
  view: View;
  /** The rows of the list, once they are loaded. */
  rows?: Entry[];
  bucket?: Bucket;
  objectKey: string;
}

export function ObjectDrawer(props: Props) {
  const { view, rows, objectKey: key } = props;
  const bucket = sourceOf(view);
  const images = useMemo(() => imagesOf(bucket, rows), [bucket, rows]);
  const row = rows?.find((entry) => entry.key === key);
  const kept = row?.kind === "marker" && !row.versionId ? row.last : undefined;
  const past = view.at ? { bucket, key } : kept;
  return (
    <ListedImages.Provider value={param("version") ? [] : images}>
      {past ? <PastDetails {...props} object={past} row={row} /> : <Details {...props} row={row} />}
    </ListedImages.Provider>
  );
}

/** The preview and the facts of an object that is deleted, or is read at a past moment. */
function PastContent({ object, row }: { object: ObjectRef; row?: Entry }) {
  const query = useQuery((signal) => headObject(object, signal), [object]);
  return (
    <Loaded query={query}>
      {(head) => (
        <>
          <Preview object={object} head={head} readOnly />
          <Facts
            rows={[
              ["Size", bytes(head.size)],
              ["Modified", exactTime(head.modified)],
              row?.kind === "marker" && ["Deleted", `${exactTime(row.modified)}${row.by ? ` by ${row.by}` : ""}`],
            ]}
          />
          <ShowCommand command={downloadCommand(object)} />
        </>
      )}
    </Loaded>
  );
}

function PastDetails({ view, bucket, object, row }: Props & { object: ObjectRef; row?: Entry }) {
  const { key } = object;
  const entry = row ?? { kind: "object", key, size: 0, modified: 0 };
  const { recover } = actionsFor(selectionOf(object.bucket, parentOf(key), [entry]), { view, bucket });
  const subtitle = view.at ? `As of ${momentText(view.at)}` : `Deleted from ${view.bucket}/${parentOf(key)}`;
  return (
    <Drawer title={visible(nameOf(key))} subtitle={visible(subtitle)} onClose={close}>
      <div class="row wrap">
        <Button kind="primary" icon={recover?.icon} needs={recover?.needs} onClick={recover?.run}>
          {recover?.label}
        </Button>
        <Button icon={Download} onClick={() => download(object)}>
          Download
        </Button>
      </div>
      <PastContent object={object} row={row} />
    </Drawer>
  );
}

function Details({ view, bucket, objectKey: key, row }: Props & { row?: Entry }) {
  const name = view.bucket;
  const versionId = param("version") || undefined;
  const object: ObjectRef = { bucket: name, key, versionId };
  const found = useQuery((signal) => lookUp(object, signal), [object]);
  const head = found.data?.state === "present" ? found.data.head : undefined;
  const tab = Object.hasOwn(tabs, param("tab")) ? param("tab") : "";

  const entry: Entry =
    found.data?.state === "deleted" ? found.data.marker : { kind: "object", key, size: head?.size ?? 0, modified: 0 };
  const onGone = () => param("key") === key && entry.kind === "object" && close();
  const actions = actionsFor(selectionOf(name, parentOf(key), [entry]), {
    view: { ...view, kept: false },
    bucket,
    onGone,
  });
  const save = { label: "Download", icon: Download, command: downloadCommand(object), run: () => download(object) };

  const content = (data: Found) => {
    switch (data.state) {
      case "present":
        if (tab === "metadata") return <Metadata object={object} head={data.head} bucket={bucket} />;
        if (tab === "access") return <Access object={object} bucket={bucket} />;
        return <Overview object={object} head={data.head} />;
      case "deleted": {
        const buttons = (
          <>
            <Button kind="primary" icon={Undo2} onClick={actions.recover?.run}>
              Undelete
            </Button>
            <LinkButton href={withParams({ tab: "versions" })}>Show versions</LinkButton>
          </>
        );
        if (row?.last) {
          return (
            <>
              <Notice title="This object was deleted">A delete marker hides its versions. This is the last one.</Notice>
              <div class="row wrap">{buttons}</div>
              <PastContent object={row.last} row={row} />
            </>
          );
        }
        return (
          <Empty icon={Trash2} title="This object was deleted" action={buttons}>
            A delete marker hides its versions.
          </Empty>
        );
      }
      case "needs key": {
        const command = `${save.command} --sse-customer-algorithm AES256 --sse-customer-key fileb://KEY_FILE`;
        return (
          <Empty icon={KeyRound} title="This object needs its encryption key" command={command}>
            It is encrypted with a key that the client provided (SSE-C), which the store does not keep.
          </Empty>
        );
      }
      default:
        return <Empty icon={SearchX} title={`There is no such ${versionId ? "version" : "object"}`} />;
    }
  };

  return (
    <Drawer
      title={visible(nameOf(key))}
      subtitle={`${head ? `${bytes(head.size)} in` : "In"} ${visible(`${name}/${parentOf(key)}`)}`}
      onClose={close}
    >
      {head && (
        <div class="row wrap">
          <Button kind="primary" icon={Download} onClick={save.run}>
            Download
          </Button>
          <Button icon={Link} onClick={() => openDialog(<ShareDialog object={object} />)}>
            Share
          </Button>
          <Menu items={versionId ? [save] : Object.values(actions)}>More</Menu>
        </div>
      )}
      {versionId && (
        <Notice action={<LinkButton href={withParams({ version: "" })}>Show current</LinkButton>}>
          This is version <code>{visible(versionId)}</code>.
        </Notice>
      )}
      <Tabs
        label="Object"
        tabs={Object.entries(tabs)
          .filter(([value]) => value !== "versions" || bucket?.Versioning !== "Disabled")
          .map(([value, label]) => ({ label, href: withParams({ tab: value }), current: value === tab }))}
      />
      {tab === "versions" ? <Versions object={object} bucket={bucket} /> : <Loaded query={found}>{content}</Loaded>}
    </Drawer>
  );
}
