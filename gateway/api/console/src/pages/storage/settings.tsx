// How new objects are stored, and how much space the existing ones take. Only root may see this.
import { Calculator, Pencil } from "lucide";
import { useState } from "preact/hooks";
import { op, stream } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { bytes, count, plural } from "../../lib/format";
import type { StorageSetting, StorageUsageAnswer } from "../../lib/ops.gen";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { ShowCommand } from "../../ui/Command";
import { Dialog, FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Select } from "../../ui/Field";
import { ErrorNotice, Loaded, Notice } from "../../ui/States";
import { Facts } from "../../ui/Values";
import { Row, RowValue } from "../buckets/Editor";

const compressions: Record<string, string> = { off: "Off", on: "On", encrypted: "On, also for encrypted objects" };

export const codeText = (code: string): string => (code === "replicas" ? "Replicas" : `Erasure code ${code}`);
export const compressionText = (compress: string): string => compressions[compress] ?? compress;

export function EditStorage({ setting }: { setting: StorageSetting }) {
  const { bucket, class: storageClass } = setting;
  const inherits = !!(bucket || storageClass);
  const was = {
    code: setting.removed_code ?? (inherits && !setting.own_code ? "default" : setting.code),
    compress: inherits && !setting.own_compress ? "default" : setting.compress,
  };
  const [code, setCode] = useState(was.code);
  const [compress, setCompress] = useState(was.compress);
  const pools = useQuery((signal) => op("pool/list", {}, signal), []);
  const codes = new Set([...(pools.data?.pools.map((p) => p.code) ?? []), was.code]);
  codes.delete("default");
  const inherit = inherits ? [["default", "Inherit"] as const] : [];
  // Only what the user has changed is sent, unless that is nothing.
  const change = {
    class: storageClass,
    code: code === was.code ? undefined : code,
    compress: compress === was.compress && code !== was.code ? undefined : compress,
  };
  return (
    <FormDialog
      title={`Storage of ${bucket ?? "the store"}${storageClass ? `, class ${storageClass}` : ""}`}
      submit="Save"
      done="Saved"
      onSubmit={() => op("storage/set", { bucket, ...change })}
      command={minikv(["storage", "set", ...(bucket ? [bucket] : [])], change)}
    >
      <p>This applies to new objects. Existing ones stay as they are.</p>
      <ErrorNotice error={pools.error} retry={pools.reload} />
      <Field label="Pool" hint="Small objects always have replicas. Add pools on the page Disks and pools.">
        <Select
          value={code}
          onChange={setCode}
          options={[...inherit, ...[...codes].map((c) => [c, codeText(c)] as const)]}
        />
      </Field>
      <Field label="Compression" hint="With zstd. Clients, usage and quotas see the original sizes.">
        <Select value={compress} onChange={setCompress} options={[...inherit, ...Object.entries(compressions)]} />
      </Field>
      {compress === "encrypted" && (
        <Notice tone="warn">The stored size of an encrypted object then reveals something about its content.</Notice>
      )}
    </FormDialog>
  );
}

function UsageFacts({ usage: u }: { usage: StorageUsageAnswer }) {
  const saved = u.uncompressed_bytes - u.compressed_bytes;
  return (
    <Facts
      rows={[
        ["Objects and versions", count(u.objects)],
        ["Size for clients", bytes(u.bytes)],
        [
          "Saved by compression",
          u.compressed_objects > 0
            ? `${bytes(saved)} (${Math.round((100 * saved) / u.bytes)}%), in ${plural(u.compressed_objects, "object")}`
            : "Nothing",
        ],
        ...u.pools.map((p): [string, string] => [
          codeText(p.code),
          `${bytes(p.bytes)}, ${bytes(p.raw_bytes)} on disks`,
        ]),
        u.inline_bytes > 0 && ["In the metadata", bytes(u.inline_bytes)],
        ["On all disks", bytes(u.raw_bytes)],
      ]}
    />
  );
}

/** Reads the metadata of all objects of a bucket, until the dialog is closed. */
export function Savings({ bucket }: { bucket: string }) {
  const [soFar, setSoFar] = useState<StorageUsageAnswer>();
  const query = useQuery(
    (signal) => stream<StorageUsageAnswer, StorageUsageAnswer>("storage/usage", { bucket }, setSoFar, signal),
    [bucket],
    { manual: true },
  );
  return (
    <Dialog title={`Space used by ${bucket}`}>
      {soFar && !query.data && query.error === undefined && <p>Read {plural(soFar.objects, "object")} so far.</p>}
      <Loaded query={query}>{(usage) => <UsageFacts usage={usage} />}</Loaded>
      <ShowCommand command={minikv(["storage", "usage", bucket])} />
    </Dialog>
  );
}

/** The line in a bucket's settings. */
export function StorageRow({ bucket }: { bucket: string }) {
  const query = useQuery(
    async (signal) => (await op("storage/show", { bucket }, signal)).settings.filter((s) => s.bucket === bucket),
    [bucket],
  );
  const setting = query.data?.find((s) => !s.class);
  const line = (s: StorageSetting) => (
    <span key={s.class}>
      {s.class && `${s.class}: `}
      {codeText(s.code)}, {s.compress === "off" ? "not compressed" : "compressed"}
    </span>
  );
  return (
    <Row
      title="Storage"
      about="The erasure code and the compression of new objects."
      value={<RowValue query={query}>{(all) => <div class="stack tight">{all.map(line)}</div>}</RowValue>}
    >
      <Button icon={Calculator} onClick={() => openDialog(<Savings bucket={bucket} />)}>
        Savings
      </Button>
      <Button
        icon={Pencil}
        label="Edit storage"
        disabled={!setting}
        onClick={() => setting && openDialog(<EditStorage setting={setting} />)}
      >
        Edit
      </Button>
    </Row>
  );
}
