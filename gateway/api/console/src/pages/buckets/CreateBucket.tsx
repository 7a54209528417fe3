import { useRef, useState } from "preact/hooks";
import { attempt, parseBucket } from "../../lib/address";
import { findBucket } from "../../lib/buckets";
import { aws } from "../../lib/command";
import { parseCapacity } from "../../lib/format";
import { ApiError, isDenied, messageOf } from "../../lib/http";
import { href, navigate } from "../../lib/router";
import { s3 } from "../../lib/s3";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Field, Input } from "../../ui/Field";
import { encryption, type Setting, versioning } from "./documents";
import { quota } from "./quota";

function nameProblem(name: string): string {
  if (/[^a-z0-9.-]/.test(name)) return "Use only lowercase letters, digits, dots and hyphens.";
  return name.length > 63 ? "Use at most 63 characters." : "";
}

async function exists(bucket: string): Promise<boolean> {
  try {
    await s3({ method: "HEAD", bucket });
    return true;
  } catch (error) {
    // HEAD needs s3:ListBucket. For an invalid name, the creation has the better message.
    if (isDenied(error)) return (await findBucket(bucket)) !== undefined;
    if (error instanceof ApiError && [400, 404].includes(error.status)) return false;
    throw error;
  }
}

function CreateBucket() {
  const [name, setName] = useState("");
  const [versioned, setVersioned] = useState(false);
  const [locked, setLocked] = useState(false);
  const [encrypted, setEncrypted] = useState(false);
  const [limit, setLimit] = useState("");
  const created = useRef("");
  const { value: bucket = "", error } = attempt(() => parseBucket(name));

  const step = <T,>(setting: Setting<T>, value: T) => ({
    run: () => setting.save(bucket, value),
    command: setting.command(bucket, value),
  });
  const settings = () =>
    [
      versioned && !locked && step(versioning, { Status: "Enabled" }),
      encrypted && step(encryption, { Rules: [{ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: "AES256" } }] }),
      limit.trim() !== "" && step(quota, { bytes: parseCapacity(limit), objects: 0 }),
    ].filter((s) => !!s);

  const create = async () => {
    if (!bucket) throw new Error(error ?? "Enter the name of the bucket.");
    const steps = settings();
    if (created.current !== bucket) {
      // S3 answers 200 for a bucket that the caller already owns, and its settings must not be replaced.
      if (await exists(bucket)) throw new Error(`The bucket ${bucket} already exists. Choose another name.`);
      await s3({ method: "PUT", bucket, headers: locked ? { "x-amz-bucket-object-lock-enabled": "true" } : {} });
      created.current = bucket;
    }
    for (const { run } of steps) {
      await run().catch((error: unknown) => {
        throw new Error(`The bucket was created, but a setting could not be saved: ${messageOf(error)}`);
      });
    }
    navigate(href(["buckets", bucket]));
  };
  return (
    <FormDialog
      title="Create bucket"
      submit="Create bucket"
      done={`Created ${bucket}`}
      onSubmit={create}
      command={() => [
        aws(["s3api", "create-bucket"], { bucket: bucket || "BUCKET", "object-lock-enabled-for-bucket": locked }),
        ...settings().map((s) => s.command),
      ]}
    >
      <Field
        label="Name"
        hint="3 to 63 lowercase letters, digits, dots and hyphens."
        error={error ?? nameProblem(bucket)}
      >
        <Input value={name} onChange={setName} required />
      </Field>
      <Checkbox
        label="Versioning"
        hint="Keep overwritten and deleted objects as earlier versions."
        value={versioned || locked}
        disabled={locked}
        onChange={setVersioned}
      />
      <Checkbox
        label="Object lock"
        hint="Allow retention periods and legal holds. It includes versioning, and cannot be turned off."
        value={locked}
        disabled={created.current === bucket && bucket !== ""}
        onChange={setLocked}
      />
      <Checkbox
        label="Encryption"
        hint="Encrypt new objects with keys that the store manages (SSE-S3)."
        value={encrypted}
        onChange={setEncrypted}
      />
      <Field label="Quota" hint="Optional. Writes that would exceed this size fail.">
        <Input value={limit} onChange={setLimit} placeholder="For example, 500 GiB" />
      </Field>
    </FormDialog>
  );
}

export const createBucket = (): Promise<void> => openDialog(<CreateBucket />);
