import { useState } from "preact/hooks";
import { admin } from "../../lib/admin";
import { bytes, exactBytes, parseCapacity, plural, visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { user } from "../../lib/session";
import { Checkbox, Choice, Field, Input, type Pair, Pairs, Select } from "../../ui/Field";
import { Card } from "../../ui/Page";
import { Notice } from "../../ui/States";
import { Badge, Status } from "../../ui/Values";
import { StorageRow } from "../storage/settings";
import { DeleteRows } from "./Delete";
import * as docs from "./documents";
import { type Current, EditDialog, NumberField, Off, SettingRow } from "./Editor";
import { EditLogging, LogTarget } from "./Logging";
import { OriginRow } from "./Origin";
import { type Quota, quota } from "./quota";
import { SettingsTab } from "./SettingsTab";

function EditVersioning({ current }: { current: Current<{ Status?: string }> }) {
  const [status, setStatus] = useState(current.value?.Status ?? "Enabled");
  return (
    <EditDialog title="Versioning" current={current} next={() => ({ Status: status })}>
      <Choice
        label="State"
        value={status}
        onChange={setStatus}
        options={[
          ["Enabled", "Enabled", "Earlier versions use space until you or a lifecycle rule delete them."],
          ["Suspended", "Suspended", "Writes make no new versions. Existing versions are kept."],
        ]}
      />
    </EditDialog>
  );
}

function EditLock({ current }: { current: Current<docs.ObjectLock> }) {
  const retention = current.value?.Rule?.DefaultRetention;
  const [mode, setMode] = useState(retention?.Mode ?? "");
  const [period, setPeriod] = useState<number | undefined>(retention?.Days ?? retention?.Years ?? 30);
  const [unit, setUnit] = useState(retention?.Years ? "Years" : "Days");
  return (
    <EditDialog
      title="Object lock"
      current={current}
      confirm={!current.value || mode === "COMPLIANCE" ? current.bucket : undefined}
      next={() => ({
        ObjectLockEnabled: "Enabled" as const,
        Rule: mode ? { DefaultRetention: { Mode: mode, [unit]: period } } : undefined,
      })}
    >
      {!current.value && (
        <Notice tone="warn">Object lock needs versioning, and cannot be turned off afterwards.</Notice>
      )}
      <Choice
        label="Default retention of new versions"
        value={mode}
        onChange={setMode}
        options={[
          ["", "None", "Only versions that are given a retention period or a legal hold are locked."],
          ["GOVERNANCE", "Governance", "Users with the permission to bypass the retention can still delete."],
          ["COMPLIANCE", "Compliance", "Nobody can delete a version before its retention ends, not even root."],
        ]}
      />
      {mode && (
        <div class="columns fields">
          <NumberField label="Period" required value={period} onChange={setPeriod} />
          <Field label="Unit">
            <Select
              value={unit}
              onChange={setUnit}
              options={[
                ["Days", "Days"],
                ["Years", "Years"],
              ]}
            />
          </Field>
        </div>
      )}
    </EditDialog>
  );
}

function lockSummary(lock: docs.ObjectLock | undefined) {
  const r = lock?.Rule?.DefaultRetention;
  if (!lock) return <Off />;
  const period = r?.Years ? plural(r.Years, "year") : plural(r?.Days ?? 0, "day");
  return (
    <Status tone="good">{r ? `${r.Mode === "COMPLIANCE" ? "Compliance" : "Governance"}, ${period}` : "Enabled"}</Status>
  );
}

function EditEncryption({ current }: { current: Current<docs.Encryption> }) {
  const rule = current.value?.Rules[0];
  const blockedBefore = !!rule?.BlockedEncryptionTypes?.EncryptionType.includes("SSE-C");
  const [algorithm, setAlgorithm] = useState(rule?.ApplyServerSideEncryptionByDefault?.SSEAlgorithm ?? "");
  const [key, setKey] = useState(rule?.ApplyServerSideEncryptionByDefault?.KMSMasterKeyID ?? "");
  const [blocked, setBlocked] = useState(blockedBefore);
  const keys = useQuery((signal) => admin<{ Keys?: { Name: string }[] }>("kms/ListKeys", {}, signal), []);
  const kms = algorithm.startsWith("aws:kms");
  const next = (): docs.Encryption | undefined => {
    if (!algorithm && !blocked) return undefined;
    const byDefault = { SSEAlgorithm: algorithm, KMSMasterKeyID: (kms && key.trim()) || undefined };
    const BlockedEncryptionTypes = blocked ? { EncryptionType: ["SSE-C"] } : undefined;
    return {
      Rules: [
        { ...rule, ApplyServerSideEncryptionByDefault: algorithm ? byDefault : undefined, BlockedEncryptionTypes },
      ],
    };
  };
  return (
    <EditDialog title="Default encryption" current={current} next={next}>
      <Choice
        label="Encrypt new objects"
        value={algorithm}
        onChange={setAlgorithm}
        options={[
          ["", "Only if the request asks for it", "Unless the store encrypts all buckets."],
          ["AES256", "With keys that the store manages (SSE-S3)"],
          [
            kms ? algorithm : "aws:kms",
            "With a named key (SSE-KMS)",
            "Users then need kms:GenerateDataKey and kms:Decrypt on the key. Disabling the key makes its objects unreadable.",
          ],
        ]}
      />
      {kms && (
        <Field label="Key" hint="A name, ID or ARN. Leave it empty for the account's default key.">
          <Input value={key} onChange={setKey} suggestions={keys.data?.Keys?.map((k) => k.Name)} />
        </Field>
      )}
      <Checkbox label="Refuse uploads with customer-provided keys (SSE-C)" value={blocked} onChange={setBlocked} />
      <p class="hint">Existing objects stay as they are.</p>
    </EditDialog>
  );
}

function encryptionSummary(value: docs.Encryption | undefined) {
  const rule = value?.Rules[0];
  const byDefault = rule?.ApplyServerSideEncryptionByDefault;
  return (
    <>
      {byDefault ? <Status tone="good">{byDefault.SSEAlgorithm === "AES256" ? "SSE-S3" : "SSE-KMS"}</Status> : <Off />}
      {byDefault?.KMSMasterKeyID && <code>{byDefault.KMSMasterKeyID}</code>}
      {rule?.BlockedEncryptionTypes?.EncryptionType.includes("SSE-C") && <Badge>SSE-C refused</Badge>}
    </>
  );
}

function EditQuota({ current }: { current: Current<Quota> }) {
  const [size, setSize] = useState(current.value?.bytes ? exactBytes(current.value.bytes) : "");
  const [objects, setObjects] = useState(current.value?.objects || undefined);
  return (
    <EditDialog
      title="Quota"
      current={current}
      next={() => ({ bytes: size.trim() ? parseCapacity(size) : 0, objects: objects ?? 0 })}
    >
      <Field label="Maximum size" hint="Leave it empty for no limit.">
        <Input value={size} onChange={setSize} placeholder="For example, 500 GiB" />
      </Field>
      <NumberField
        label="Maximum number of objects"
        hint="Earlier versions count too."
        value={objects}
        onChange={setObjects}
      />
    </EditDialog>
  );
}

function EditTags({ current }: { current: Current<{ TagSet: docs.Tag[] }> }) {
  const [tags, setTags] = useState<Pair[]>(current.value?.TagSet.map((t) => [t.Key, t.Value]) ?? []);
  const next = () => (tags.length > 0 ? { TagSet: tags.map(([Key, Value]) => ({ Key, Value })) } : undefined);
  return (
    <EditDialog title="Tags" current={current} next={next}>
      <Pairs noun="tag" value={tags} onChange={setTags} />
    </EditDialog>
  );
}

function EditPayer({ current }: { current: Current<{ Payer: string }> }) {
  const [on, setOn] = useState(current.value?.Payer === "Requester");
  return (
    <EditDialog title="Requester Pays" current={current} next={() => ({ Payer: on ? "Requester" : "BucketOwner" })}>
      <Checkbox
        label="Other accounts must send x-amz-request-payer"
        hint="Anonymous requests are then refused."
        value={on}
        onChange={setOn}
      />
    </EditDialog>
  );
}

function EditAcceleration({ current }: { current: Current<{ Status?: string }> }) {
  const [on, setOn] = useState(current.value?.Status === "Enabled");
  return (
    <EditDialog title="Transfer Acceleration" current={current} next={() => ({ Status: on ? "Enabled" : "Suspended" })}>
      <Checkbox label="Report it as enabled" hint="Transfers do not become faster." value={on} onChange={setOn} />
    </EditDialog>
  );
}

const enabled = <Status tone="good">Enabled</Status>;

export function Settings({ name: bucket }: { name: string }) {
  return (
    <SettingsTab name={bucket}>
      <Card title="Data protection" flush>
        <SettingRow
          bucket={bucket}
          setting={docs.versioning}
          Edit={EditVersioning}
          title="Versioning"
          about="Keeps overwritten and deleted objects as earlier versions."
          summary={(v) => (v?.Status === "Enabled" ? enabled : <Off>{v?.Status}</Off>)}
        />
        <SettingRow
          bucket={bucket}
          setting={docs.objectLock}
          Edit={EditLock}
          title="Object lock"
          about="Prevents the deletion of versions for a retention period."
          summary={lockSummary}
        />
        <SettingRow
          bucket={bucket}
          setting={docs.encryption}
          Edit={EditEncryption}
          title="Default encryption"
          about="Encrypts new objects before they are written to disk."
          summary={encryptionSummary}
        />
      </Card>
      <Card title="Management" flush>
        <SettingRow
          bucket={bucket}
          setting={quota}
          Edit={EditQuota}
          title="Quota"
          about="Limits the size and the number of objects."
          summary={(q) =>
            [q?.bytes && bytes(q.bytes), q?.objects && plural(q.objects, "object")].filter(Boolean).join(", ") || (
              <Off>No limit</Off>
            )
          }
        />
        <SettingRow
          bucket={bucket}
          setting={docs.tagging}
          Edit={EditTags}
          title="Tags"
          about="Labels for your own bookkeeping."
          summary={(v) =>
            v?.TagSet.map((t) => (
              <span class="tag" key={t.Key}>
                {visible(`${t.Key}: ${t.Value}`)}
              </span>
            )) ?? <Off>None</Off>
          }
        />
        <SettingRow
          bucket={bucket}
          setting={docs.logging}
          Edit={EditLogging}
          title="Access logs"
          about="Writes a record of each request to a bucket, in AWS's format."
          summary={(v) => (v?.LoggingEnabled ? <LogTarget bucket={bucket} target={v.LoggingEnabled} /> : <Off />)}
        />
        {user().root && <StorageRow bucket={bucket} />}
        {user().root && <OriginRow bucket={bucket} />}
        <SettingRow
          bucket={bucket}
          setting={docs.payment}
          Edit={EditPayer}
          title="Requester Pays"
          about="Requires the request header that AWS requires. Nothing is billed."
          summary={(v) => (v?.Payer === "Requester" ? enabled : <Off />)}
        />
        <SettingRow
          bucket={bucket}
          setting={docs.acceleration}
          Edit={EditAcceleration}
          title="Transfer Acceleration"
          about="Stored for tools that expect it. It has no effect."
          summary={(v) => (v?.Status === "Enabled" ? enabled : <Off />)}
        />
      </Card>
      <Card title="Deletion" flush>
        <DeleteRows bucket={bucket} />
      </Card>
    </SettingsTab>
  );
}
