import { Eraser, Trash2 } from "lucide";
import { op } from "../../lib/admin";
import { findBucket } from "../../lib/buckets";
import { aws } from "../../lib/command";
import { useRefusal } from "../../lib/permissions";
import { href, navigate } from "../../lib/router";
import { s3 } from "../../lib/s3";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { toast, toastError } from "../../ui/Toast";
import { DeletionNotice, isOn, momentOf, undoRight, useSoftDelete } from "../history/state";
import { DeleteDialog } from "../objects/bulk/DeleteDialogs";
import { Row } from "./Editor";

/** Previews the restore of the bucket as it was when it was deleted, without the objects deleted before. */
async function undoDeletion(bucket: string): Promise<void> {
  const { buckets } = await op("undo/status", { bucket });
  const [last] = buckets.toSorted((a, b) => (b.deleted_ms ?? 0) - (a.deleted_ms ?? 0));
  if (!last?.deleted_ms) throw new Error(`Soft delete no longer keeps ${bucket}.`);
  const second = new Date(last.deleted_ms - 1).setMilliseconds(0);
  const to = second > (last.oldest_ms ?? 0) ? momentOf(new Date(second)) : last.oldest;
  (await import("../history/Restore")).openRestore("Restore a deleted bucket", { bucket, undelete: true, to });
}

function DeleteBucket({ bucket }: { bucket: string }) {
  const kept = useSoftDelete(bucket).data;
  const undoable = useRefusal(undoRight("Restore", bucket)) === "" && kept && isOn(kept);
  const remove = async () => {
    await s3({ method: "DELETE", bucket });
    toast(`Deleted ${bucket}`, "good", undoable ? () => undoDeletion(bucket).catch(toastError) : undefined);
    navigate(href(["buckets"]));
  };
  return (
    <FormDialog
      title="Delete bucket"
      submit="Delete bucket"
      danger
      confirm={undoable ? undefined : bucket}
      onSubmit={remove}
      command={aws(["s3api", "delete-bucket"], { bucket })}
    >
      <p>
        The bucket, its policy and its settings are deleted, and anybody can then take its name. It must be empty, and
        have no snapshots.
      </p>
      <DeletionNotice bucket={bucket} what="the bucket" />
    </FormDialog>
  );
}

async function emptyBucket(name: string): Promise<void> {
  const bucket = await findBucket(name).catch(() => undefined);
  openDialog(
    <DeleteDialog empty bucket={bucket} selection={{ bucket: name, folder: "", entries: [], prefixes: [""] }} />,
  );
}

export function DeleteRows({ bucket }: { bucket: string }) {
  const mayEmpty = useRefusal({ action: "s3:DeleteObject", resource: `${bucket}/*` }) === "";
  const mayDelete = useRefusal({ action: "s3:DeleteBucket", resource: bucket }) === "";
  return (
    <>
      {mayEmpty && (
        <Row title="Empty the bucket" about="Deletes all objects, with all their versions.">
          <Button icon={Eraser} class="bad" onClick={() => emptyBucket(bucket)}>
            Empty
          </Button>
        </Row>
      )}
      {mayDelete && (
        <Row title="Delete the bucket" about="Deletes the empty bucket and its settings.">
          <Button icon={Trash2} class="bad" onClick={() => openDialog(<DeleteBucket bucket={bucket} />)}>
            Delete
          </Button>
        </Row>
      )}
    </>
  );
}
