import { Eraser, Trash2 } from "lucide";
import { findBucket } from "../../lib/buckets";
import { aws } from "../../lib/command";
import { useRefusal } from "../../lib/permissions";
import { href, navigate } from "../../lib/router";
import { s3 } from "../../lib/s3";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { DeletionNotice } from "../history/state";
import { DeleteDialog } from "../objects/bulk/DeleteDialogs";
import { Row } from "./Editor";

function DeleteBucket({ bucket }: { bucket: string }) {
  const remove = async () => {
    await s3({ method: "DELETE", bucket });
    navigate(href(["buckets"]));
  };
  return (
    <FormDialog
      title="Delete bucket"
      submit="Delete bucket"
      danger
      confirm={bucket}
      done={`Deleted ${bucket}`}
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
