// Read-through migration: the bucket serves the objects of a bucket on another S3 server.
import { Plus } from "lucide";
import { useState } from "preact/hooks";
import { parseAddress, parseBucket } from "../../lib/address";
import { op } from "../../lib/admin";
import { minikv, quote } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { href, navigate } from "../../lib/router";
import { session } from "../../lib/session";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { Off, Row, RowValue } from "./Editor";

function SetOrigin({ bucket }: { bucket: string }) {
  const [origin, setOrigin] = useState({ endpoint: "", from: bucket, region: "", access_key: "", secret_key: "" });
  const bind = (name: keyof typeof origin) => ({
    value: origin[name],
    onChange: (value: string) => setOrigin({ ...origin, [name]: value }),
  });
  const { rest_url, s3_url } = session();
  const flags = `--from ${quote(origin.endpoint)} --bucket ${quote(`${parseAddress(origin.from).bucket}=${bucket}`)} --endpoint ${quote(s3_url)}`;
  return (
    <FormDialog
      title="Read through to another server"
      submit="Set origin"
      done="The bucket reads through to its origin"
      onSubmit={() => op("origin/set", { bucket, ...origin, from: parseBucket(origin.from) })}
      command={[
        "# This command also copies the bucket's settings. AWS_* has the origin's credentials.",
        "# It erases the bucket's soft delete history.",
        `MINIKV_ENDPOINT=${quote(rest_url)} minikv import --read-through --yes ${flags}`,
      ]}
    >
      <Field label="S3 endpoint of the origin" hint="A private address must be listed in the setting reach.allow.">
        <Input type="url" placeholder="https://minio.example.com:9000" required {...bind("endpoint")} />
      </Field>
      <div class="columns fields">
        <Field label="Bucket at the origin">
          <Input required {...bind("from")} />
        </Field>
        <Field label="Region">
          <Input placeholder="Optional" {...bind("region")} />
        </Field>
        <Field label="Access key at the origin">
          <Input {...bind("access_key")} />
        </Field>
        <Field label="Secret key at the origin">
          <Input type="password" autocomplete="new-password" {...bind("secret_key")} />
        </Field>
      </div>
    </FormDialog>
  );
}

function CopyRest({ bucket }: { bucket: string }) {
  const start = async () => {
    const job = await op("job/start", { operation: "origin/copy", request: { bucket } });
    navigate(href(["maintenance"], { job: job.id }));
  };
  return (
    <FormDialog
      title="Copy the remaining objects"
      submit="Start copying"
      onSubmit={start}
      command={minikv(["job", "start", "origin-copy", bucket])}
    >
      <p>The store copies the objects that exist only at the origin, while clients keep using the bucket.</p>
    </FormDialog>
  );
}

function EndOrigin({ bucket, losses }: { bucket: string; losses?: string[] }) {
  const [accept, setAccept] = useState(false);
  const accept_loss = accept ? losses : undefined;
  const [force, setForce] = useState(false);
  return (
    <FormDialog
      title="Stop reading through"
      submit="Stop reading through"
      danger={force || accept}
      confirm={force || accept ? bucket : undefined}
      done="The bucket has no origin any more"
      onSubmit={() => op("origin/end", { bucket, force, accept_loss })}
      command={minikv(["origin", "end", bucket], { force, "accept-loss": accept_loss?.join(",") })}
    >
      <p>The origin keeps its objects. This is refused while objects or their properties exist only there.</p>
      {losses && (
        <Checkbox
          label={`Accept the losses: ${losses.join(", ")}`}
          hint="Everything that can be read is copied first. “Copy the rest” names what is affected."
          value={accept}
          onChange={setAccept}
        />
      )}
      <Checkbox
        label="Stop anyway"
        hint="Objects that were not copied disappear from this bucket."
        value={force}
        onChange={setForce}
      />
    </FormDialog>
  );
}

export function OriginRow({ bucket }: { bucket: string }) {
  const query = useQuery(
    async (signal) => (await op("origin/list", {}, signal)).origins?.find((o) => o.bucket === bucket),
    [bucket],
  );
  return (
    <Row
      title="Origin"
      about="Serves the objects of another S3 server until they are copied."
      value={
        <RowValue query={query}>
          {(o) => (o?.folder ? "MinIO's data folder" : o ? <code>{`${o.endpoint}/${o.from}`}</code> : <Off>None</Off>)}
        </RowValue>
      }
    >
      {query.data ? (
        <>
          <Button onClick={() => openDialog(<CopyRest bucket={bucket} />)}>Copy the rest</Button>
          <Button onClick={() => openDialog(<EndOrigin bucket={bucket} losses={query.data?.folder?.losses} />)}>
            Stop
          </Button>
        </>
      ) : (
        <Button icon={Plus} label="Set origin" onClick={() => openDialog(<SetOrigin bucket={bucket} />)}>
          Set
        </Button>
      )}
    </Row>
  );
}
