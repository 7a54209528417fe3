// The object browser's read-only views: a folder's soft-deleted objects, or the folder at a past moment.
import { RotateCcw, Undo2 } from "lucide";
import { findBucket } from "../../lib/buckets";
import { aws, minikv } from "../../lib/command";
import { visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { href, param } from "../../lib/router";
import { Button } from "../../ui/Button";
import { Notice } from "../../ui/States";
import { BucketPage } from "../buckets/BucketPage";
import { actionsFor } from "../objects/actions";
import { Browser } from "../objects/list/Browser";
import { useRows } from "../objects/list/rows";
import { sourceOf, type View } from "../objects/list/view";
import { ObjectDrawer } from "../objects/object/ObjectDrawer";
import { momentText, targetOf, useSoftDelete } from "./state";

export function Past({ view }: { view: View }) {
  const { bucket: name, folder, filter, at } = view;
  const bucket = useQuery((signal) => findBucket(name, signal), [name]).data;
  const state = useSoftDelete(name).data;
  const source = useRows(view);
  const prefix = folder + filter;
  const { recover } = actionsFor({ bucket: sourceOf(view), folder, entries: [], prefixes: [prefix] }, { view, bucket });
  const action = (
    <Button kind="primary" icon={at ? RotateCcw : Undo2} needs={recover?.needs} onClick={recover?.run}>
      {at ? `Restore ${filter ? "these objects" : folder ? "this folder" : "this bucket"}` : "Undelete all"}
    </Button>
  );
  const command = at
    ? aws(["s3", "ls", `s3://${sourceOf(view)}/${prefix}`])
    : minikv(["undo", "ls", targetOf(name, prefix)]);
  return (
    <BucketPage name={name} bucket={bucket} actions={action} command={command} fill>
      <Notice tone={state?.deleted_ms ? "warn" : "info"}>
        <p>
          <strong>{at ? `As of ${visible(momentText(at))}.` : "Only deleted objects are shown."}</strong>{" "}
          {state?.deleted_ms ? (
            "This bucket is deleted. A restore creates it again."
          ) : (
            <a href={href(["buckets", name], { prefix: folder })}>Show current objects</a>
          )}
        </p>
      </Notice>
      <Browser view={view} source={source} bucket={bucket} />
      {param("key") && (
        <ObjectDrawer key={param("key")} view={view} rows={source.rows} bucket={bucket} objectKey={param("key")} />
      )}
    </BucketPage>
  );
}
