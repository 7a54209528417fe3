// What can be done with a selection. Rows, the selection bar and the details offer the same actions.

import { Calculator, Copy, Download, FolderInput, Link, Pencil, RotateCcw, Sheet, Tag, Trash2, Undo2 } from "lucide";
import type { VNode } from "preact";
import type { Bucket } from "../../lib/buckets";
import { isAllowed } from "../../lib/permissions";
import { openDialog } from "../../ui/Dialog";
import type { MenuItem } from "../../ui/Menu";
import { openRestore } from "../history/Restore";
import { undoRight } from "../history/state";
import { DeleteDialog } from "./bulk/DeleteDialogs";
import { ExportDialog } from "./bulk/ExportDialog";
import { onlyName } from "./bulk/Summary";
import type { Selection } from "./bulk/selection";
import { TagDialog } from "./bulk/TagDialog";
import { RenameDialog, TransferDialog } from "./bulk/TransferDialogs";
import { UndeleteDialog } from "./bulk/UndeleteDialog";
import { downloadCommand, zipCommand } from "./commands";
import { download, downloadZip, zipName } from "./download";
import { SizeDialog } from "./FolderDialogs";
import type { View } from "./list/view";
import { ShareDialog } from "./object/ShareDialog";

type Name = "recover" | "export" | "download" | "share" | "rename" | "copy" | "move" | "tag" | "size" | "delete";

export type Actions = Partial<Record<Name, MenuItem>>;

interface Context {
  bucket?: Bucket;
  view: View;
  /** Called when the selected objects are gone from where they were. */
  onGone?: () => void;
}

const opens = (dialog: VNode) => () => openDialog(dialog);

/** Restore for objects of a past moment, and Undelete for deleted ones. */
function recoveryOf(selection: Selection, { view, bucket, onGone }: Context): MenuItem | undefined {
  const { prefixes } = selection;
  const entries = selection.entries.filter((entry) => view.at || entry.kind === "marker");
  const keys = entries.map(({ key }) => key);
  const first = keys[0] ?? prefixes[0];
  const names = keys.length + prefixes.length > 1 ? { keys, prefixes } : { prefix: first, exact: keys.length > 0 };
  const request = { bucket: view.bucket, ...names };
  const options = { onStart: onGone, latest: onlyName(selection) !== undefined };
  const needs = undoRight("Restore", view.bucket, first);
  if (view.at) {
    const run = () => openRestore("Restore to this moment", { ...request, to: view.at }, options);
    return { label: "Restore", icon: RotateCcw, needs, run };
  }
  if (keys.length === 0 && !((view.withDeleted || view.kept) && prefixes.length > 0)) return undefined;
  const kept = {
    label: "Undelete",
    icon: Undo2,
    needs,
    run: () => openRestore("Undelete", { ...request, undelete: true }, options),
  };
  const markers =
    entries.some((entry) => entry.versionId) || (prefixes.length > 0 && bucket?.Versioning !== "Disabled");
  if (view.kept || !markers) return kept;
  const run = async () => {
    // A user who may not list versions sees only the deleted objects that soft delete keeps.
    if (!(await isAllowed({ action: "s3:ListBucketVersions", resource: `${view.bucket}/${first}` }))) kept.run();
    else openDialog(<UndeleteDialog selection={selection} kept={kept} onSuccess={onGone} />);
  };
  return { ...kept, needs: undefined, run };
}

/** The actions that make sense for a selection, in the order of a menu. */
export function actionsFor(selection: Selection, context: Context): Actions {
  const { view, bucket, onGone } = context;
  const { entries, prefixes } = selection;
  const first = entries.find((entry) => entry.kind === "object");
  const object = first && prefixes.length === 0 && entries.length === 1 && { bucket: selection.bucket, key: first.key };
  const exists = !view.kept && (first !== undefined || prefixes.length > 0);
  // A permission can differ from key to key, so only that for a single one is checked beforehand.
  const needs = (action: string) => (object ? { action, resource: `${view.bucket}/${object.key}` } : undefined);
  const [read, remove] = [needs("s3:GetObject"), needs("s3:DeleteObject")];
  const props = { selection, bucket, onSuccess: onGone };

  const actions: Actions = {};
  const recover = recoveryOf(selection, context);
  if (recover) actions.recover = recover;
  const content = object || (prefixes.length === 0 && entries.length === 1 && entries[0]?.last);
  if (content) {
    const command = () => downloadCommand(content);
    actions.download = { label: "Download", icon: Download, needs: read, command, run: () => download(content) };
    if (object)
      actions.share = { label: "Share", icon: Link, needs: read, run: opens(<ShareDialog object={object} />) };
  } else if (exists) {
    const command = () => zipCommand(selection, zipName(selection));
    actions.download = { label: "Download as zip", icon: Download, command, run: () => downloadZip(selection) };
  }
  if (exists && onlyName(selection) !== undefined) {
    actions.rename = { label: "Rename", icon: Pencil, needs: remove, run: opens(<RenameDialog {...props} />) };
  }
  if (exists) {
    const copy = <TransferDialog selection={selection} bucket={bucket} home={view.bucket} move={false} />;
    const tag = <TagDialog selection={selection} />;
    actions.copy = { label: "Copy", icon: Copy, needs: read, run: opens(copy) };
    actions.move = { label: "Move", icon: FolderInput, needs: remove, run: opens(<TransferDialog {...props} move />) };
    actions.tag = { label: "Tag", icon: Tag, needs: needs("s3:PutObjectTagging"), run: opens(tag) };
  }
  if (exists && !object)
    actions.export = { label: "Export as CSV", icon: Sheet, run: opens(<ExportDialog selection={selection} />) };
  if (exists && prefixes.length > 0) {
    actions.size = { label: "Calculate size", icon: Calculator, run: opens(<SizeDialog selection={selection} />) };
  }
  if (view.at) {
    const { share, rename, move, tag, ...readOnly } = actions;
    return readOnly;
  }
  // What only soft delete keeps cannot be deleted again.
  if (!exists && !entries.some((entry) => entry.versionId)) return actions;
  actions.delete = {
    label: "Delete",
    icon: Trash2,
    danger: true,
    needs: remove,
    run: opens(<DeleteDialog {...props} />),
  };
  return actions;
}
