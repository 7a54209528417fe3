// The dialogs for copy, move and rename.

import { CornerLeftUp, Folder, type IconNode } from "lucide";
import { useState } from "preact/hooks";
import { attempt, folderText, isS3URI, parseAddress, parseKey, parseNewFolder } from "../../../lib/address";
import { type Bucket, listBuckets } from "../../../lib/buckets";
import { visible } from "../../../lib/format";
import { messageOf } from "../../../lib/http";
import { useQuery } from "../../../lib/query";
import { param, setParams } from "../../../lib/router";
import { FormDialog } from "../../../ui/Dialog";
import { Field, Input } from "../../../ui/Field";
import { Icon } from "../../../ui/Icon";
import { Notice } from "../../../ui/States";
import { Name } from "../../../ui/Values";
import { transferCommands } from "../commands";
import { useTotals } from "../find";
import { folderOf, keyProblem, nameOf, parentOf } from "../keys";
import { listCurrent } from "../store";
import { hasVersions, useTransfer } from "./Effects";
import { knownTotal, Summary } from "./Summary";
import type { Selection } from "./selection";
import { goesIntoSubfolder, type Transfer } from "./transfer";

interface Props {
  selection: Selection;
  /** Undefined if the user may not know the bucket's settings. */
  bucket?: Bucket;
  onSuccess?: () => void;
}

const asks = "The console asks before it replaces an object; the command does not.";
const versionsStay = "Older versions stay under the old name.";

/** `home` is the bucket to suggest, because a selection may be in the alias of a past moment. */
export function TransferDialog({ selection, bucket, home, move, onSuccess }: Props & { home?: string; move: boolean }) {
  const placeOf = (bucket: string, folder: string) => ({ bucket, folder: folderText(bucket, folder) });
  const [to, setTo] = useState(placeOf(home ?? selection.bucket, selection.folder));
  const buckets = useQuery(listBuckets, []);
  const selected = useTotals(selection);
  const asFolder = (text: string) => (text === "" || text.endsWith("/") ? text : `${text}/`);
  const address = parseAddress(isS3URI(to.folder) ? to.folder : to.bucket);
  const typed = attempt(() => (isS3URI(to.folder) ? "" : parseNewFolder(address.bucket, to.folder)));
  const folder = asFolder(address.key) + (typed.value ?? "");
  const first = selection.entries[0]?.key ?? selection.prefixes[0] ?? "";
  const [name, setName] = useState(first.slice(selection.folder.length));
  const isNamed = !move && selection.entries.length === 1 && selection.prefixes.length === 0;
  const ends = isNamed ? { from: first, to: folder + name } : { from: selection.folder, to: folder };
  const transfer: Transfer = { move, bucket: address.bucket, ...ends };
  const isInward = goesIntoSubfolder(selection, transfer);
  const totals = isInward ? undefined : selected;
  const keepsAll = move && transfer.bucket === selection.bucket && bucket?.Versioning === "Disabled";
  const { start, effects } = useTransfer(selection, transfer, bucket);
  const submit = async () => {
    const problem = typed.error || (isNamed && keyProblem(transfer.to));
    if (problem) throw new Error(problem);
    const [doing, did] = move ? ["Moving", "Moved"] : ["Copying", "Copied"];
    await start({ doing, did, total: totals && knownTotal(totals), onSuccess });
  };
  const verb = move ? "Move" : "Copy";
  return (
    <FormDialog
      title={verb}
      submit={verb}
      impact={effects}
      onSubmit={submit}
      command={() => transferCommands(selection, transfer)}
    >
      <Summary selection={selection} totals={totals} />
      <div class="columns fields">
        <Field label="To bucket">
          <Input
            required
            value={to.bucket}
            suggestions={buckets.data?.map(({ Name }) => Name)}
            onChange={(name) => setTo({ bucket: name, folder: "" })}
          />
        </Field>
        <Field label="To folder" error={typed.error} hint={`Gives ${visible(`${address.bucket}/${folder}${name}`)}`}>
          <Input
            value={to.folder}
            placeholder="The top of the bucket"
            onChange={(folder) => setTo({ ...to, folder })}
          />
        </Field>
      </div>
      {isNamed && (
        <Field label="Name of the copy">
          <Input required value={name} onChange={setName} />
        </Field>
      )}
      {isInward && <Notice>What is already in {visible(folder)} stays as it is.</Notice>}
      <FolderPicker
        bucket={transfer.bucket}
        folder={address.key ? folder : folderOf(parseKey(address.bucket, to.folder.replace(/^\//, "")))}
        onPick={(folder) => setTo(placeOf(address.bucket, folder))}
      />
      <p class="hint">
        {!keepsAll && "Metadata and tags are kept, but ACLs and object locks are not. "}
        {move && hasVersions(bucket) && versionsStay} {asks}
      </p>
    </FormDialog>
  );
}

function FolderPicker({
  bucket,
  folder,
  onPick,
}: {
  bucket: string;
  folder: string;
  onPick: (folder: string) => void;
}) {
  const page = useQuery(
    async (signal) => (bucket.length < 3 ? undefined : listCurrent({ bucket, prefix: folder, delimiter: "/", signal })),
    [bucket, folder],
  );
  const folders = page.data?.entries.filter((entry) => entry.kind === "folder") ?? [];
  const note = page.data?.truncated
    ? "There may be more folders. Type the name above."
    : "No folders here. Type a name above to create one.";
  const choice = (key: string, icon: IconNode, label: string) => {
    const pick = (event: Event) => {
      // The button is about to go, and the focus must stay in the list.
      (event.currentTarget as HTMLElement).parentElement?.focus();
      onPick(key);
    };
    return (
      <button type="button" key={key} onClick={pick}>
        <Icon icon={icon} />
        <Name value={label} />
      </button>
    );
  };
  return (
    <fieldset class="folder-picker" aria-label="Folders" tabIndex={-1}>
      {folder !== "" && choice(parentOf(folder), CornerLeftUp, `Up to ${bucket}/${parentOf(folder)}`)}
      {folders.map(({ key }) => choice(key, Folder, nameOf(key)))}
      {page.error !== undefined && <p class="hint">{messageOf(page.error)}</p>}
      {page.data && (folders.length === 0 || page.data.truncated) && <p class="hint">{note}</p>}
    </fieldset>
  );
}

/** The selection is one object or one folder. */
export function RenameDialog({ selection, bucket, onSuccess }: Props) {
  const from = selection.prefixes[0] ?? selection.entries[0]?.key ?? "";
  const isFolder = selection.prefixes.length > 0;
  const [name, setName] = useState(isFolder ? nameOf(from).slice(0, -1) : nameOf(from));
  const totals = useTotals(selection);
  const uri = isS3URI(name) ? attempt(() => parseKey(selection.bucket, name)) : {};
  const to = (uri.value ?? parentOf(from) + name) + (isFolder && !name.endsWith("/") ? "/" : "");
  const transfer: Transfer = { move: true, bucket: selection.bucket, from, to };
  const { start, effects } = useTransfer(selection, transfer, bucket);
  const merges = useQuery(
    async (signal) => {
      if (!isFolder || to === from) return false;
      return (await listCurrent({ bucket: selection.bucket, prefix: to, limit: 1, signal })).entries.length > 0;
    },
    [to],
  ).data;
  const submit = async () => {
    const slash = !isFolder && to.endsWith("/") && "The name of an object cannot end with a slash.";
    const problem = uri.error || (uri.value === "" && "The URI has no key.") || slash || keyProblem(to);
    if (problem) throw new Error(problem);
    await start({
      doing: "Renaming",
      did: "Renamed",
      total: knownTotal(totals),
      onSuccess: () => {
        if (param("key") === from) setParams({ key: to, version: undefined });
        onSuccess?.();
      },
    });
  };
  return (
    <FormDialog
      title="Rename"
      submit="Rename"
      impact={effects}
      onSubmit={submit}
      command={() => transferCommands(selection, transfer)}
    >
      <Summary selection={selection} totals={totals} />
      <Field label="New name" hint={visible(`${selection.bucket}/${to}`)}>
        <Input required value={name} onChange={setName} />
      </Field>
      {merges && <Notice tone="warn">This folder exists. The two folders become one.</Notice>}
      <p class="hint">
        {hasVersions(bucket) &&
          `This bucket has versions, so a rename is a copy and a delete, which does not keep ACLs and object locks. ${versionsStay}`}{" "}
        {asks}
      </p>
    </FormDialog>
  );
}
