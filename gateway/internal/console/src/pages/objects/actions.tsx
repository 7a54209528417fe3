// What can be done with a selection. Rows, the selection bar and the details offer the same actions.

import { Calculator, Copy, Download, FolderInput, Link, Pencil, Tag, Trash2, Undo2 } from "lucide";
import type { VNode } from "preact";
import type { Bucket } from "../../lib/buckets";
import { openDialog } from "../../ui/Dialog";
import type { MenuItem } from "../../ui/Menu";
import { DeleteDialog, UndeleteDialog } from "./bulk/DeleteDialogs";
import { onlyName } from "./bulk/Summary";
import type { Selection } from "./bulk/selection";
import { TagDialog } from "./bulk/TagDialog";
import { RenameDialog, TransferDialog } from "./bulk/TransferDialogs";
import { downloadCommand, zipCommand } from "./commands";
import { download, downloadZip, zipName } from "./download";
import { SizeDialog } from "./FolderDialogs";
import { ShareDialog } from "./object/ShareDialog";

type Name = "undelete" | "download" | "share" | "rename" | "copy" | "move" | "tag" | "size" | "delete";

export type Actions = Partial<Record<Name, MenuItem>>;

interface Context {
  bucket?: Bucket;
  /** Whether the list shows deleted objects. */
  withDeleted?: boolean;
  /** Called when the selected objects are gone from where they were. */
  onGone?: () => void;
}

const opens = (dialog: VNode) => () => openDialog(dialog);

/** The actions that make sense for a selection, in the order of a menu. */
export function actionsFor(selection: Selection, { bucket, withDeleted, onGone }: Context): Actions {
  const { entries, prefixes } = selection;
  const first = entries.find((entry) => entry.kind === "object");
  const object = first && prefixes.length === 0 && entries.length === 1 && { bucket: selection.bucket, key: first.key };
  const exists = first !== undefined || prefixes.length > 0;
  // A permission can differ from key to key, so only that for a single one is checked beforehand.
  const needs = (action: string) => (object ? { action, resource: `${object.bucket}/${object.key}` } : undefined);
  const [read, remove] = [needs("s3:GetObject"), needs("s3:DeleteObject")];
  const props = { selection, bucket, onSuccess: onGone };

  const actions: Actions = {};
  if (entries.some((entry) => entry.kind === "marker") || (withDeleted && prefixes.length > 0)) {
    actions.undelete = { label: "Undelete", icon: Undo2, run: opens(<UndeleteDialog {...props} />) };
  }
  if (object) {
    const command = () => downloadCommand(object);
    actions.download = { label: "Download", icon: Download, needs: read, command, run: () => download(object) };
    actions.share = { label: "Share", icon: Link, needs: read, run: opens(<ShareDialog object={object} />) };
  } else if (exists) {
    const command = () => zipCommand(selection, zipName(selection));
    actions.download = { label: "Download as zip", icon: Download, command, run: () => downloadZip(selection) };
  }
  if (exists && onlyName(selection) !== undefined) {
    actions.rename = { label: "Rename", icon: Pencil, needs: remove, run: opens(<RenameDialog {...props} />) };
  }
  if (exists) {
    const copy = <TransferDialog selection={selection} bucket={bucket} move={false} />;
    const tag = <TagDialog selection={selection} />;
    actions.copy = { label: "Copy", icon: Copy, needs: read, run: opens(copy) };
    actions.move = { label: "Move", icon: FolderInput, needs: remove, run: opens(<TransferDialog {...props} move />) };
    actions.tag = { label: "Tag", icon: Tag, needs: needs("s3:PutObjectTagging"), run: opens(tag) };
  }
  if (prefixes.length > 0) {
    actions.size = { label: "Calculate size", icon: Calculator, run: opens(<SizeDialog selection={selection} />) };
  }
  actions.delete = {
    label: "Delete",
    icon: Trash2,
    danger: true,
    needs: remove,
    run: opens(<DeleteDialog {...props} />),
  };
  return actions;
}
