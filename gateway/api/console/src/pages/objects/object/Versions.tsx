// The versions and delete markers of one key.

import { Download, Eye, History, Link, RotateCcw, Trash2 } from "lucide";
import { useRef, useState } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { aws } from "../../../lib/command";
import { bytes, exactTime, visible } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { navigate, param, setParams, withParams } from "../../../lib/router";
import { s3 } from "../../../lib/s3";
import { Button } from "../../../ui/Button";
import { ShowCommand } from "../../../ui/Command";
import { FormDialog, openDialog } from "../../../ui/Dialog";
import { Menu } from "../../../ui/Menu";
import { Empty, Loaded, Notice } from "../../../ui/States";
import { toast } from "../../../ui/Toast";
import { Badge } from "../../../ui/Values";
import { useTableWarning } from "../../tables/warning";
import { BypassCheckbox, confirmation, useWayBack } from "../bulk/DeleteDialogs";
import { undoOf } from "../bulk/JobDialog";
import { Job, type JobSpec } from "../bulk/job";
import { selectionOf } from "../bulk/selection";
import { useUncovered } from "../bulk/Uncovered";
import { Changes, scopeOf, withUndo } from "../bulk/undo";
import { copyCommand, downloadCommand, objectCommand } from "../commands";
import { copyObject } from "../copy";
import { download } from "../download";
import { nameOf } from "../keys";
import { bypassHeaders, type Entry, headObject, listVersions, type ObjectRef, storageHeaders, target } from "../store";
import { onObject } from "./editing";
import { ShareDialog } from "./ShareDialog";
import { useFinalWarning, writeWithUndo } from "./undoable";

async function readVersions({ bucket, key }: ObjectRef, limit: number, signal: AbortSignal) {
  const entries: Entry[] = [];
  for (let afterVersion = ""; ;) {
    const request = { bucket, prefix: key, after: afterVersion && key, limit: Math.min(1000, limit + 1), signal };
    const page = await listVersions(request, afterVersion);
    entries.push(...page.entries.filter((entry) => entry.key === key));
    if (entries.length > limit || !page.truncated || page.last !== key) {
      return { entries: entries.slice(0, limit), more: entries.length > limit };
    }
    afterVersion = page.lastVersionId;
  }
}

export function Versions({ object, bucket }: { object: ObjectRef; bucket?: Bucket }) {
  const limit = useRef(50);
  const query = useQuery((signal) => readVersions(object, limit.current, signal), [object.bucket, object.key]);
  const showMore = () => {
    limit.current *= 4;
    query.reload();
  };
  return (
    <Loaded query={query}>
      {({ entries, more }) => (
        <>
          {entries.length === 0 ? (
            <Empty icon={History} title="This key has no versions" />
          ) : (
            <ol class="versions" aria-label="Versions">
              {entries.map((entry) => (
                <Version
                  key={entry.versionId}
                  entry={entry}
                  object={{ ...object, versionId: entry.versionId }}
                  bucket={bucket}
                />
              ))}
            </ol>
          )}
          {more && <Button onClick={showMore}>Show older versions</Button>}
          <ShowCommand
            command={aws(["s3api", "list-object-versions"], { bucket: object.bucket, prefix: object.key })}
          />
        </>
      )}
    </Loaded>
  );
}

interface Props {
  entry: Entry;
  object: ObjectRef;
  bucket?: Bucket;
}

function Version(props: Props) {
  const { entry, object } = props;
  const isMarker = entry.kind === "marker";
  const view = withParams({ version: entry.latest ? "" : entry.versionId, tab: "" });
  const items = [
    !isMarker && { label: "View", icon: Eye, run: () => navigate(view) },
    !isMarker && {
      label: "Download",
      icon: Download,
      command: () => downloadCommand(object),
      run: () => download(object),
    },
    !isMarker && { label: "Share", icon: Link, run: () => openDialog(<ShareDialog object={object} />) },
    {
      label: isMarker ? "Remove delete marker" : "Delete version",
      icon: Trash2,
      danger: true,
      needs: onObject("s3:DeleteObjectVersion", object),
      run: () => openDialog(<DeleteVersionDialog {...props} />),
    },
  ];
  return (
    <li class={`row ${entry.latest ? "latest" : ""}`}>
      <div class="grow">
        <div class="row wrap">
          {isMarker ? <span>{exactTime(entry.modified)}</span> : <a href={view}>{exactTime(entry.modified)}</a>}
          {isMarker && <Badge>Delete marker</Badge>}
          {entry.latest && !isMarker && <Badge tone="good">Current</Badge>}
        </div>
        <p class="muted small">
          {!isMarker && `${bytes(entry.size)} · `}
          <code>{entry.versionId}</code>
        </p>
      </div>
      {!isMarker && !entry.latest && (
        <Button
          icon={RotateCcw}
          needs={onObject("s3:PutObject", object)}
          onClick={() => openDialog(<RestoreDialog {...props} />)}
        >
          <span class="word">Restore</span>
        </Button>
      )}
      <Menu label={`Actions for version ${entry.versionId}`} items={items} />
    </li>
  );
}

function RestoreDialog({ entry, object, bucket }: Props) {
  const head = useQuery((signal) => headObject(object, signal), [object], { manual: true }).data;
  const warning = useFinalWarning(object, "any version with the ID null");
  const restore = async () => {
    const destination = { bucket: object.bucket, key: object.key };
    const copy = { source: object, head: await headObject(object), destination, conditions: {} };
    await writeWithUndo(destination, "Version restored", () => copyObject(copy), true);
    setParams({ version: "" });
  };
  const command = copyCommand(object, head ? storageHeaders(head, true) : {});
  return (
    <FormDialog
      title="Restore version"
      submit="Restore"
      impact={bucket?.Versioning === "Suspended" && warning}
      onSubmit={restore}
      command={command}
    >
      <p>
        The version of {exactTime(entry.modified)} ({bytes(entry.size)}) is copied and becomes the current version of{" "}
        <strong>{visible(nameOf(object.key))}</strong>.{bucket?.Versioning === "Enabled" && " All other versions stay."}
      </p>
      <p class="hint">The copy has that version's metadata and tags, but not its ACL or object lock.</p>
      {bucket?.Versioning === "Suspended" && (
        <Notice tone="warn">Versioning is suspended, so the copy replaces the version with the ID null.</Notice>
      )}
    </FormDialog>
  );
}

function DeleteVersionDialog({ entry, object, bucket }: Props) {
  const [bypass, setBypass] = useState(false);
  const isMarker = entry.kind === "marker";
  const selection = selectionOf(object.bucket, "", [entry]);
  const way = useWayBack(selection, false);
  const next = async (signal?: AbortSignal) => {
    const [top, below] = (await listVersions({ bucket: object.bucket, prefix: object.key, limit: 2, signal })).entries;
    return top?.versionId === object.versionId && below?.key === object.key && below.kind === "object" ? [below] : [];
  };
  const uncovered = useUncovered(object.bucket, next, []);
  const removesCurrent = entry.latest && !isMarker;
  const tables = useTableWarning(object.bucket, removesCurrent ? { keys: [object.key], prefixes: [] } : undefined);
  const send = async () => {
    await s3({ method: "DELETE", ...target(object), headers: bypassHeaders(bypass) });
    if (param("version") === object.versionId) setParams({ version: "" });
  };
  const remove = async () => {
    await uncovered.confirmed();
    await tables.confirmed();
    if (isMarker) return send();
    const changes = new Changes(scopeOf(selection));
    changes.add(object.key);
    const plain: JobSpec = { doing: "Deleting", did: "Deleted", noun: "version", work: send };
    const spec = (await way.confirmed()).seconds > 0 ? withUndo(plain, [changes]) : plain;
    // The work runs within the form, so that a refusal by an object lock is shown beside the bypass.
    await spec.work(new Job());
    toast("Version deleted", "good", await undoOf(spec));
  };
  return (
    <FormDialog
      title={isMarker ? "Remove delete marker" : "Delete version"}
      submit={isMarker ? "Remove" : "Delete version"}
      done={isMarker ? "Delete marker removed" : undefined}
      danger={!isMarker}
      impact={
        <>
          {uncovered.impact}
          {tables.impact}
        </>
      }
      confirm={isMarker || !way.final ? undefined : confirmation(nameOf(object.key), object.bucket)}
      onSubmit={remove}
      command={objectCommand("delete-object", object, { "bypass-governance-retention": bypass })}
    >
      <p>
        This removes the {isMarker ? "delete marker" : `version (${bytes(entry.size)})`} of {exactTime(entry.modified)}{" "}
        from <strong>{visible(nameOf(object.key))}</strong>.
        {entry.latest && " The one before it becomes current, if there is one."}
      </p>
      {!isMarker && way.notice}
      {!isMarker && bucket?.ObjectLock !== false && <BypassCheckbox value={bypass} onChange={setBypass} />}
    </FormDialog>
  );
}
