// Multipart uploads that were started, but neither completed nor aborted.
import { CircleCheck, X } from "lucide";
import { useState } from "preact/hooks";
import { aws } from "../../lib/command";
import { visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { s3, s3XML } from "../../lib/s3";
import { children, text } from "../../lib/xml";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Time } from "../../ui/Values";
import { SettingsTab } from "./SettingsTab";

interface Upload {
  key: string;
  id: string;
  started: string;
  by: string;
}

async function listUploads(bucket: string, after: Upload | undefined, signal: AbortSignal) {
  const query = {
    uploads: "",
    "encoding-type": "url",
    "max-uploads": 200,
    "key-marker": after?.key,
    "upload-id-marker": after?.id,
  };
  const page = await s3XML({ bucket, query, signal });
  const uploads = children(page, "Upload").map((u) => ({
    key: decodeURIComponent(text(u, "Key").replaceAll("+", " ")),
    id: text(u, "UploadId"),
    started: text(u, "Initiated"),
    by: text(u, "Initiator", "DisplayName"),
  }));
  return { uploads, more: text(page, "IsTruncated") === "true" };
}

function Abort({ bucket, upload: { key, id } }: { bucket: string; upload: Upload }) {
  return (
    <FormDialog
      title="Abort upload"
      submit="Abort upload"
      danger
      done="Aborted the upload"
      onSubmit={() => s3({ method: "DELETE", bucket, key, query: { uploadId: id } })}
      command={aws(["s3api", "abort-multipart-upload"], { bucket, key, "upload-id": id })}
    >
      <p>
        The parts that were uploaded for <strong>{visible(key)}</strong> are deleted. If a client is still uploading, it
        fails.
      </p>
    </FormDialog>
  );
}

export function Uploads({ name: bucket }: { name: string }) {
  const [after, setAfter] = useState<Upload>();
  const query = useQuery((signal) => listUploads(bucket, after, signal), [bucket, after]);
  const actions = (
    <>
      {after && <Button onClick={() => setAfter(undefined)}>First page</Button>}
      {query.data?.more && <Button onClick={() => setAfter(query.data?.uploads.at(-1))}>Next page</Button>}
    </>
  );
  return (
    <SettingsTab name={bucket}>
      <Card
        title="Incomplete multipart uploads"
        description="Their parts use space until they are completed or aborted. A lifecycle rule can abort them."
        actions={actions}
        flush
      >
        <Loaded query={query}>
          {({ uploads }) => (
            <Table
              label="Incomplete uploads"
              rows={uploads}
              rowKey={(u) => u.id}
              empty={
                <Empty
                  icon={CircleCheck}
                  title="No incomplete uploads"
                  command={aws(["s3api", "list-multipart-uploads"], { bucket })}
                />
              }
              columns={[
                { title: "Key", cell: (u) => visible(u.key) },
                { title: "Started", cell: (u) => <Time value={u.started} /> },
                { title: "By", optional: true, cell: (u) => u.by },
                {
                  title: "",
                  cell: (u) => (
                    <Button
                      kind="quiet"
                      icon={X}
                      label={`Abort the upload of ${visible(u.key)}`}
                      needs={{ action: "s3:AbortMultipartUpload", resource: bucket }}
                      onClick={() => openDialog(<Abort bucket={bucket} upload={u} />)}
                    />
                  ),
                },
              ]}
            />
          )}
        </Loaded>
      </Card>
    </SettingsTab>
  );
}
