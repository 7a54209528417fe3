import { useState } from "preact/hooks";
import { admin } from "../../../lib/admin";
import { minikv } from "../../../lib/command";
import { exactTime, relativeTime, visible } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { session } from "../../../lib/session";
import { Button, CopyButton } from "../../../ui/Button";
import { ShowCommand } from "../../../ui/Command";
import { Dialog, useCloseDialog } from "../../../ui/Dialog";
import { Checkbox, Field, Select } from "../../../ui/Field";
import { Loaded, Notice } from "../../../ui/States";
import { nameOf } from "../keys";
import type { ObjectRef } from "../store";

interface Link {
  Url: string;
  Expiration: string;
  LimitedBy?: "key" | "session";
}

const lifetimes = {
  "15m": [900, "15 minutes"],
  "1h": [3600, "1 hour"],
  "12h": [43_200, "12 hours"],
  "1d": [86_400, "1 day"],
  "3d": [259_200, "3 days"],
  "7d": [604_800, "7 days"],
} as const;

type Lifetime = keyof typeof lifetimes;

const limits = {
  key: "The link ends early, because the access key that you signed in with expires then.",
  session: "The link ends early, because your credentials expire then.",
};

export function ShareDialog({ object: { bucket, key, versionId } }: { object: ObjectRef }) {
  const close = useCloseDialog();
  const [lifetime, setLifetime] = useState<Lifetime>("1d");
  const [download, setDownload] = useState(false);
  const endpoint = session().s3_url;
  const request = {
    Bucket: bucket,
    Key: key,
    VersionId: versionId,
    DurationSeconds: lifetimes[lifetime][0],
    Endpoint: endpoint,
    Download: download,
  };
  const link = useQuery((signal) => admin<Link>("sts/Presign", request, signal), [request], { manual: true });
  const flags = { expires: lifetime, "version-id": versionId, download, "s3-url": endpoint };
  const footer = (
    <>
      <Button onClick={close}>Done</Button>
      {link.data && (
        <CopyButton kind="primary" text={link.data.Url}>
          Copy link
        </CopyButton>
      )}
    </>
  );
  return (
    <Dialog title={`Share ${visible(nameOf(key))}`} footer={footer}>
      <Field label="Valid for">
        <Select
          value={lifetime}
          onChange={setLifetime}
          options={Object.entries(lifetimes).map(([value, [, label]]) => [value as Lifetime, label] as const)}
        />
      </Field>
      <Checkbox label="Download instead of opening in the browser" value={download} onChange={setDownload} />
      <div class="share-link stack tight">
        <Loaded query={link} rows={1}>
          {({ Url, Expiration, LimitedBy }) => (
            <>
              <input
                class="control mono"
                aria-label="Link"
                readOnly
                value={Url}
                onFocus={(e) => e.currentTarget.select()}
              />
              <p class="hint" role="status">
                Anyone with this link can read the object until{" "}
                <time dateTime={Expiration}>{exactTime(Expiration)}</time> ({relativeTime(Expiration)}), also after you
                sign out.{!versionId && " If the object is replaced, the link gives the new content."}
              </p>
              {LimitedBy && <Notice tone="warn">{limits[LimitedBy]}</Notice>}
            </>
          )}
        </Loaded>
      </div>
      {/^(localhost|127\.|\[::1\])/.test(new URL(endpoint).host) && (
        <p class="hint">
          This address works only on this machine. The setting <code>s3-url</code> names the public one.
        </p>
      )}
      <ShowCommand command={minikv(["presign", `${bucket}/${key}`], flags)} />
    </Dialog>
  );
}
