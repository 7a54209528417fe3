// The dialogs that set up, check and repair the replication of a bucket.
import { useState } from "preact/hooks";
import { parseBucket, parseKey } from "../../lib/address";
import { op, stream } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { count, exactBytes, parseBytes, plural, visible } from "../../lib/format";
import { messageOf } from "../../lib/http";
import type { Remote, ReplicaEvent, ReplicaReport, Replication, ReplicationRule } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { ShowCommand } from "../../ui/Command";
import { Dialog, FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input, Select, TextArea } from "../../ui/Field";
import { Impact } from "../../ui/Impact";
import { Loaded, Notice } from "../../ui/States";
import { Table } from "../../ui/Table";
import { Name } from "../../ui/Values";
import "../access/policy.css";

const credentialsComment = "# MINIKV_REMOTE_ACCESS_KEY and MINIKV_REMOTE_SECRET_KEY have the remote's credentials.";

const limitOf = (text: string) => (text.trim() ? parseBytes(text) : 0);

function useFields<T extends object>(initial: T) {
  const [values, setValues] = useState(initial);
  const bind = <K extends keyof T>(name: K) => ({
    value: values[name],
    onChange: (value: T[K]) => setValues((old) => ({ ...old, [name]: value })),
  });
  return [values, bind] as const;
}

export function AddReplication({ bucket, remotes }: { bucket: string; remotes: Remote[] }) {
  const [f, bind] = useFields({
    existing: "",
    endpoint: "",
    remote_bucket: bucket,
    access_key: "",
    secret_key: "",
    name: "",
    region: "",
    ca_cert: "",
    limit: "",
    prefix: "",
    deletes: true,
    old: true,
    allow_unversioned: false,
    allow_unencrypted: false,
  });
  const { existing, limit, prefix: typed, deletes, old, ...remote } = f;
  const endpoint = remote.endpoint.replace(/\/+$/, "");
  const add = async () => {
    const prefix = parseKey(bucket, typed);
    const where = existing
      ? { name: existing }
      : { ...remote, endpoint, remote_bucket: parseBucket(f.remote_bucket), bandwidth: limitOf(limit) };
    await op("replicate/add", { bucket, prefix, no_deletes: !deletes, no_existing: !old, ...where });
  };
  const command = () => {
    const prefix = parseKey(bucket, typed);
    const words = ["replicate", "add", prefix ? `${bucket}/${prefix}` : bucket];
    const flags = { "no-deletes": !deletes, "no-existing": !old };
    if (existing) return minikv([...words, existing], flags);
    return [
      credentialsComment,
      minikv([...words, `${endpoint || "URL"}/${parseBucket(f.remote_bucket)}`], {
        ...flags,
        name: f.name || undefined,
        bandwidth: limitOf(limit) || undefined,
        "remote-region": f.region || undefined,
        "remote-ca-cert": f.ca_cert ? "ca.pem" : undefined,
        "allow-unversioned": f.allow_unversioned,
        "allow-unencrypted": f.allow_unencrypted,
      }),
    ];
  };
  return (
    <FormDialog
      title="Replicate to another S3 server"
      submit="Add rule"
      done="Replication is on"
      wide
      onSubmit={add}
      command={command}
    >
      {remotes.length > 0 && (
        <Field label="Remote">
          <Select
            {...bind("existing")}
            options={[["", "A new remote"], ...remotes.map(({ name = "" }) => [name, name] as const)]}
          />
        </Field>
      )}
      {!existing && (
        <>
          <Field label="S3 endpoint of the remote" hint="A private address must be listed in the setting reach.allow.">
            <Input type="url" placeholder="https://s3.example.com" required {...bind("endpoint")} />
          </Field>
          <div class="columns fields">
            <Field label="Bucket at the remote" hint="It is created if it is missing.">
              <Input required {...bind("remote_bucket")} />
            </Field>
            <Field label="Access key at the remote">
              <Input required {...bind("access_key")} />
            </Field>
            <Field label="Secret key at the remote">
              <Input type="password" autocomplete="new-password" required {...bind("secret_key")} />
            </Field>
          </div>
        </>
      )}
      <Field label="Key prefix">
        <Input placeholder="Empty for all objects" mono {...bind("prefix")} />
      </Field>
      <Checkbox label="Also send the existing objects" {...bind("old")} />
      <Checkbox
        label="Replicate deletions"
        hint="Without this, nothing is ever deleted at the remote."
        {...bind("deletes")}
      />
      {!existing && (
        <details class="policy-fold">
          <summary>More options</summary>
          <fieldset class="stack" aria-label="More options">
            <div class="columns fields">
              <Field label="Name of the remote">
                <Input placeholder="From its address" {...bind("name")} />
              </Field>
              <Field label="Region">
                <Input placeholder="Detected" {...bind("region")} />
              </Field>
              <Field label="Bandwidth limit per second">
                <Input placeholder="For example, 10 MiB" {...bind("limit")} />
              </Field>
            </div>
            <Field label="Private CA certificate (PEM)">
              <TextArea {...bind("ca_cert")} />
            </Field>
            <Checkbox label="Accept a remote bucket without versioning" {...bind("allow_unversioned")} />
            <Checkbox
              label="Send encrypted objects without TLS, and to a server that cannot encrypt them"
              {...bind("allow_unencrypted")}
            />
          </fieldset>
        </details>
      )}
    </FormDialog>
  );
}

export function EditRemote({ remote: { bucket, name = "", bandwidth } }: { remote: Remote }) {
  const [f, bind] = useFields({ access_key: "", secret_key: "", limit: bandwidth ? exactBytes(bandwidth) : "" });
  const { limit, ...keys } = f;
  const rekey = !!(keys.access_key || keys.secret_key);
  return (
    <FormDialog
      title={`Edit the remote ${name}`}
      submit="Save"
      done="Saved"
      onSubmit={async () => op("remote/set", { bucket, remote: name, bandwidth: limitOf(limit), ...keys })}
      command={() =>
        minikv(["remote", "set", bucket, name], {
          bandwidth: limitOf(limit),
          "remote-access-key": rekey ? keys.access_key : undefined,
          "remote-secret-key": rekey ? "SECRET_KEY" : undefined,
        })
      }
    >
      <Field label="Bandwidth limit per second" hint="Empty means no limit.">
        <Input placeholder="For example, 10 MiB" {...bind("limit")} />
      </Field>
      <div class="columns fields">
        <Field label="New access key">
          <Input placeholder="Unchanged" required={rekey} {...bind("access_key")} />
        </Field>
        <Field label="New secret key">
          <Input type="password" autocomplete="new-password" required={rekey} {...bind("secret_key")} />
        </Field>
      </div>
    </FormDialog>
  );
}

export function RemoveRule({ rule: { bucket, id, remote }, last }: { rule: ReplicationRule; last: boolean }) {
  return (
    <FormDialog
      title={`Remove the rule ${visible(id)}`}
      submit="Remove rule"
      danger
      done="Removed the rule"
      onSubmit={() => op("replicate/remove", { bucket, id })}
      command={minikv(["replicate", "rm", bucket, id], { yes: true })}
    >
      <p>Its objects are no longer sent to {remote}. The replicas there stay.</p>
      {last && (
        <Notice tone="warn">
          It is the last rule of {remote}, so the remote, its credentials and its pending changes are removed too.
        </Notice>
      )}
    </FormDialog>
  );
}

export function RemoveRemote({ remote: { bucket, name = "" } }: { remote: Remote }) {
  return (
    <FormDialog
      title={`Remove the remote ${name}`}
      submit="Remove remote"
      danger
      done={`Removed ${name}`}
      onSubmit={() => op("remote/remove", { bucket, remote: name })}
      command={minikv(["remote", "rm", bucket, name])}
    >
      <p>The store forgets its address and credentials. The objects there stay.</p>
    </FormDialog>
  );
}

interface Props {
  replication: Replication;
}

/** Compares both sides. That can take hours, so the user may accept before it ends. */
function ResyncImpact({ bucket, remote, deletes }: { bucket: string; remote: string; deletes: boolean }) {
  const none = { count: 0, examples: [] as string[] };
  const [found, setFound] = useState({ Overwrites: none, Deletes: none, Adds: none });
  const onEvent = ({ difference: d }: ReplicaEvent) => {
    if (!d) return;
    const verb = d.kind === "missing" ? "Adds" : d.kind === "extra" ? "Deletes" : "Overwrites";
    setFound((old) => ({
      ...old,
      [verb]: { count: old[verb].count + 1, examples: [...old[verb].examples, d.key].slice(0, 3) },
    }));
  };
  const { data, error } = useQuery(
    (signal) => stream<ReplicaEvent, ReplicaReport>("replicate/verify", { bucket, remote }, onEvent, signal),
    [],
    { manual: true },
  );
  const effects = Object.entries(found).filter(([verb, { count }]) => count > 0 && (deletes || verb !== "Deletes"));
  const harmless = !!data && effects.every(([verb]) => verb === "Adds");
  return (
    <Impact tone={harmless ? "info" : "warn"} accept={!harmless && !deletes && "Overwrite the objects at the remote"}>
      {!data && <p>{error === undefined ? "Comparing both sides…" : `The comparison failed: ${messageOf(error)}`}</p>}
      {effects.map(([verb, { count, examples }]) => (
        <p key={verb}>
          <strong>
            {verb} {!data && "at least "}
            {plural(count, "object")}
          </strong>
          {count > examples.length ? ", such as" : ":"} {visible(examples.join(", "))}
        </p>
      ))}
      {harmless && <p>The comparison found nothing to overwrite{deletes && " or delete"}.</p>}
    </Impact>
  );
}

export function Resync({ replication: { bucket, remote, url } }: Props) {
  const [extra, setExtra] = useState(false);
  return (
    <FormDialog
      title={`Resync ${remote}`}
      submit="Resync"
      danger
      impact={<ResyncImpact bucket={bucket} remote={remote} deletes={extra} />}
      confirm={extra ? remote : undefined}
      done="Started the resync"
      onSubmit={() => op("replicate/resync", { bucket, remote, delete: extra })}
      command={minikv(["replicate", "resync", bucket], { remote, delete: extra, yes: extra })}
    >
      <p>
        A scan compares all objects with <code class="wraps">{visible(url)}</code>, and overwrites those that differ
        there, whoever wrote them.
      </p>
      <Checkbox label="Also delete the objects that only the remote has" value={extra} onChange={setExtra} />
    </FormDialog>
  );
}

/** Gives up the parked changes of one key, or else all that is parked, lost or left out. */
export function SkipParked({ replication: r, objectKey: key }: Props & { objectKey?: string }) {
  const { bucket, remote } = r;
  return (
    <FormDialog
      title={key ? "Skip a key" : "Skip and acknowledge"}
      submit="Skip"
      danger
      done="Skipped"
      onSubmit={() => op("replicate/skip", { bucket, remote, key, all: !key })}
      command={minikv(["replicate", "skip", bucket, ...(key ? [key] : [])], { remote, all: !key })}
    >
      <p class="wraps">
        {key
          ? `The parked changes of ${visible(key)} are no longer retried.`
          : `This gives up ${plural(r.parked, "parked change")}, and acknowledges ${plural(r.lost, "lost change")} and ${plural(r.omitted, "object")} left out.`}
      </p>
      <Notice tone="warn">The remote can differ from the bucket afterwards. A resync repairs that.</Notice>
    </FormDialog>
  );
}

export function Resume({ replication: { bucket, remote } }: Props) {
  return (
    <FormDialog
      title={`Resume replication to ${remote}`}
      submit="Resume"
      done="Replication continues"
      onSubmit={() => op("replicate/resume", { bucket, remote })}
      command={minikv(["replicate", "resume", bucket], { remote })}
    >
      <p>The remote may have newer data than this store, and new writes replace it. Copy back what you need first.</p>
    </FormDialog>
  );
}

function Verification({ replication: { bucket, remote }, deep }: Props & { deep: boolean }) {
  const [keys, setKeys] = useState(0);
  const onEvent = ({ progress }: ReplicaEvent) => progress && setKeys(progress.keys);
  const query = useQuery(
    (signal) => stream<ReplicaEvent, ReplicaReport>("replicate/verify", { bucket, remote, deep }, onEvent, signal),
    [],
    { manual: true },
  );
  return (
    <Dialog title={`Verification of ${remote}`} wide>
      {!query.data && query.error === undefined && <p>Compared {plural(keys, "key")}. Closing this dialog stops it.</p>}
      <Loaded query={query} rows={2}>
        {({ keys, differences, kept, first = [] }) => (
          <>
            <Notice
              tone={differences ? "warn" : "good"}
              title={differences ? plural(differences, "key differs", "keys differ") : "No differences"}
            >
              Compared {plural(keys, "key")}.
              {kept > 0 && ` The remote keeps ${count(kept)} more, because deletions are not replicated.`}
              {differences > first.length && ` These are the first ${first.length}; the command prints all.`}
            </Notice>
            {first.length > 0 && (
              <div class="card">
                <Table
                  label="Differences"
                  rows={first}
                  rowKey={(d) => `${d.kind} ${d.key}`}
                  columns={[
                    { title: "Key", cell: (d) => <Name value={d.key} /> },
                    { title: "Difference", cell: (d) => d.kind },
                    { title: "Detail", cell: (d) => <span class="wraps">{visible(d.detail ?? "")}</span> },
                  ]}
                />
              </div>
            )}
          </>
        )}
      </Loaded>
      <ShowCommand command={minikv(["replicate", "verify", bucket], { remote, deep })} />
    </Dialog>
  );
}

export function Verify({ replication }: Props) {
  const { bucket, remote } = replication;
  const [deep, setDeep] = useState(false);
  return (
    <FormDialog
      title={`Verify ${remote}`}
      submit="Start"
      onSubmit={async () => void openDialog(<Verification replication={replication} deep={deep} />)}
      command={minikv(["replicate", "verify", bucket], { remote, deep })}
    >
      <p>This compares the objects on both sides, and names the keys that differ. It changes nothing.</p>
      <Checkbox
        label="Also compare all bytes, headers, tags and locks"
        hint="This downloads every object from the remote."
        value={deep}
        onChange={setDeep}
      />
    </FormDialog>
  );
}
