// Access logs, and the grant that their target bucket needs.
import { useState } from "preact/hooks";
import { attempt, isS3URI, parseAddress, parseFolder, parseKey } from "../../lib/address";
import { listBuckets } from "../../lib/buckets";
import { visible } from "../../lib/format";
import { isDenied, messageOf } from "../../lib/http";
import { useQuery } from "../../lib/query";
import { user } from "../../lib/session";
import { Checkbox, Field, Input, Select } from "../../ui/Field";
import { Status } from "../../ui/Values";
import { checkPolicy, literal, parsePolicy } from "../access/policy";
import { useDebounced } from "../access/useDebounced";
import * as docs from "./documents";
import { type Current, EditDialog } from "./Editor";

type Target = NonNullable<docs.Logging["LoggingEnabled"]>;

const service = "logging.s3.amazonaws.com";

/** Returns the target's policy with the statement that it lacks, or undefined if it accepts the logs. */
async function missingGrant(bucket: string, { TargetBucket, TargetPrefix }: Target, signal?: AbortSignal) {
  const [document, acl] = await Promise.all([
    docs.policy.load(TargetBucket, signal),
    docs.acl.load(TargetBucket, signal),
  ]);
  const source = { "aws:SourceArn": [`arn:aws:s3:::${bucket}`], "aws:SourceAccount": [user().account] };
  const Context = { ...source, "aws:SecureTransport": ["true"], "aws:PrincipalIsAWSService": ["true"] };
  const Checks = [{ Action: "s3:PutObject", Resource: `${TargetBucket}/${TargetPrefix}log`, Context }];
  const request = { PolicyDocument: document, Kind: "bucket", Principal: service, Checks };
  const result = document ? (await checkPolicy(request, signal)).Results?.[0] : undefined;
  if (result?.Decision === "explicitDeny") throw new Error(`${TargetBucket} refuses the logs. ${result.Reason}`);
  const writes = (g: docs.Grant) => g.Grantee.URI && ["WRITE", "FULL_CONTROL"].includes(g.Permission);
  if (result?.Allowed || acl?.AccessControlList.some(writes)) return undefined;
  const policy = parsePolicy(document);
  policy.Statement.push({
    Effect: "Allow",
    Principal: { Service: service },
    Action: "s3:PutObject",
    Resource: `arn:aws:s3:::${TargetBucket}/${literal(TargetPrefix, policy.Version)}*`,
    Condition: { StringEquals: source },
  });
  return JSON.stringify(policy, null, 2);
}

export function LogTarget({ bucket, target }: { bucket: string; target: Target }) {
  const { data, error } = useQuery((signal) => missingGrant(bucket, target, signal), [bucket, target]);
  return (
    <>
      <code>{visible(`${target.TargetBucket}/${target.TargetPrefix}`)}</code>
      {data && <Status tone="bad">Not delivered: the target lacks a grant. Edit and save to add it.</Status>}
      {error !== undefined && (
        <Status tone="warn">
          {isDenied(error) ? "You may not check whether the target accepts them." : messageOf(error)}
        </Status>
      )}
    </>
  );
}

export function EditLogging({ current }: { current: Current<docs.Logging> }) {
  const before = current.value?.LoggingEnabled;
  const partition = before?.TargetObjectKeyFormat?.PartitionedPrefix;
  const [enabled, setEnabled] = useState(true);
  const [target, setTarget] = useState(before?.TargetBucket ?? "");
  const [prefix, setPrefix] = useState(before?.TargetPrefix ?? `${current.bucket}/`);
  const [source, setSource] = useState(partition ? (partition.PartitionDateSource ?? "EventTime") : "");
  const buckets = useQuery(listBuckets, []);
  const TargetObjectKeyFormat = source ? { PartitionedPrefix: { PartitionDateSource: source } } : undefined;
  const [grant, setGrant] = useState(true);
  const address = parseAddress(target);
  const read = (): Target => ({
    TargetBucket: address.bucket,
    TargetPrefix: isS3URI(prefix)
      ? parseKey(address.bucket, prefix)
      : parseFolder(address.bucket, address.key) + prefix,
    TargetObjectKeyFormat,
  });
  const settled = useDebounced(attempt(read).value);
  const exists = settled && buckets.data?.some((b) => b.Name === settled.TargetBucket);
  const check = useQuery(
    async (signal) => (exists ? { policy: await missingGrant(current.bucket, settled, signal) } : undefined),
    [settled, exists],
  );
  const setting: docs.Setting<docs.Logging> = {
    ...docs.logging,
    save: async (bucket, value) => {
      // The grant comes first, so that no line is lost.
      const policy = enabled && grant && (await missingGrant(bucket, read()));
      if (policy) await docs.policy.save(address.bucket, policy);
      await docs.logging.save(bucket, value);
    },
    command: (bucket, value) => {
      const policy = enabled && grant && settled?.TargetBucket === address.bucket && check.data?.policy;
      return (policy ? `${docs.policy.command(address.bucket, policy)}\n` : "") + docs.logging.command(bucket, value);
    },
  };
  return (
    <EditDialog
      title="Access logs"
      current={{ ...current, setting }}
      next={() => (enabled ? { LoggingEnabled: read() } : {})}
    >
      <Checkbox label="Log the requests to this bucket" value={enabled} onChange={setEnabled} />
      {enabled && (
        <>
          <Field label="Target bucket">
            <Input value={target} onChange={setTarget} required suggestions={buckets.data?.map((b) => b.Name)} />
          </Field>
          <Field label="Prefix of the log objects">
            <Input value={prefix} onChange={setPrefix} />
          </Field>
          <Field label="Folders by date">
            <Select
              value={source}
              onChange={setSource}
              options={[
                ["", "None"],
                ["EventTime", "By the time of the request"],
                ["DeliveryTime", "By the time of delivery"],
              ]}
            />
          </Field>
          {check.data && !check.data.policy ? (
            <Status tone="good">The target accepts the logs</Status>
          ) : (
            <Checkbox
              label="Allow the delivery in the target's policy"
              hint={`Adds a statement that lets ${service} write this bucket's logs below the prefix. Without a grant, the logs are lost.`}
              value={grant}
              onChange={setGrant}
            />
          )}
        </>
      )}
    </EditDialog>
  );
}
