// A bucket's configurations. Each is edited in the JSON form that the AWS CLI uses, so that the request
// and the equivalent command are made from the same value.
import { aws, curlPut } from "../../lib/command";
import { ApiError } from "../../lib/http";
import type { Permission } from "../../lib/permissions";
import { s3 } from "../../lib/s3";
import { parseXML, toXML, type XMLValue } from "../../lib/xml";

/** One kind of setting. undefined is a bucket without it. */
export interface Setting<T> {
  /** The IAM action that changes it. */
  action: string;
  /** The permission to read it, if that is not the corresponding Get action. */
  read?: Permission;
  load: (bucket: string, signal?: AbortSignal) => Promise<T | undefined>;
  save: (bucket: string, value: T | undefined) => Promise<unknown>;
  command: (bucket: string, value: T | undefined) => string;
}

/** The permission to read a setting. */
export const mayRead = ({ action, read }: Pick<Setting<unknown>, "action" | "read">, bucket: string): Permission =>
  read ?? { action: action.replace(":Put", ":Get"), resource: bucket };

/** Lists whose items stand directly in their parent, with the name of an item. */
const repeated: Record<string, string> = {
  Rules: "Rule",
  Tags: "Tag",
  Transitions: "Transition",
  NoncurrentVersionTransitions: "NoncurrentVersionTransition",
  CORSRules: "CORSRule",
  AllowedOrigins: "AllowedOrigin",
  AllowedMethods: "AllowedMethod",
  AllowedHeaders: "AllowedHeader",
  ExposeHeaders: "ExposeHeader",
  EncryptionType: "EncryptionType",
};
/** Lists that have an element of their own, with the name of an item. */
const wrapped: Record<string, string> = { TagSet: "Tag", RoutingRules: "RoutingRule", AccessControlList: "Grant" };
/** Where a name that usually repeats is a single value. */
const single = ["ObjectLockConfiguration/Rule", "Filter/Tag"];
const numbers = /Days|Years|Seconds|^ObjectSize|^NewerNoncurrent/;
const booleans = /^(BlockPublic|IgnorePublic|RestrictPublic|BucketKeyEnabled|ExpiredObjectDeleteMarker)/;
const structures = /Configuration$|^(Filter|And|SimplePrefix|PartitionedPrefix|BucketLoggingStatus|Redirect)$/;

function decode(e: Element): unknown {
  const [name, content] = [e.localName, e.textContent ?? ""];
  if (name in wrapped) return [...e.children].map(decode);
  if (e.children.length === 0 && !structures.test(name)) {
    if (booleans.test(name)) return content === "true";
    return numbers.test(name) ? Number(content) : content;
  }
  const value: Record<string, unknown> = {};
  for (const c of e.children) {
    const list = Object.keys(repeated).find((key) => repeated[key] === c.localName);
    if (list && !single.includes(`${name}/${c.localName}`)) value[list] = [...((value[list] ?? []) as []), decode(c)];
    else value[c.localName] = decode(c);
  }
  return value;
}

function encode(value: XMLValue): XMLValue {
  if (Array.isArray(value)) return value.map(encode);
  if (typeof value !== "object") return value;
  const members = Object.entries(value).map(([name, member]) => {
    const item = wrapped[name];
    return [repeated[name] ?? name, item && member ? { [item]: encode(member) } : encode(member)];
  });
  return Object.fromEntries(members);
}

/** Returns the response, or undefined if the bucket has no such configuration. */
async function read(bucket: string, subresource: string, signal?: AbortSignal): Promise<Response | undefined> {
  return s3({ bucket, query: { [subresource]: "" }, signal }).catch((error: unknown) => {
    if (error instanceof ApiError && error.status === 404 && error.code !== "NoSuchBucket") return undefined;
    throw error;
  });
}

/** root is the XML root element; put is the AWS CLI's command, and flag the option that takes the value. */
function xmlSetting<T>(subresource: string, root: string, action: string, put: string, flag: string): Setting<T> {
  const query = { [subresource]: "" };
  return {
    action,
    load: async (bucket, signal) => {
      const response = await read(bucket, subresource, signal);
      return response && (decode(parseXML(await response.text())) as T);
    },
    save: (bucket, value) =>
      s3(
        value
          ? { method: "PUT", bucket, query, body: toXML(root, encode(value as XMLValue)) }
          : { method: "DELETE", bucket, query },
      ),
    command: (bucket, value) =>
      value
        ? aws(["s3api", `put-${put}`], { bucket, [flag]: value })
        : aws(["s3api", `delete-${put.replace("-configuration", "")}`], { bucket }),
  };
}

export interface Tag {
  Key: string;
  Value: string;
}

export const versioning = xmlSetting<{ Status?: string }>(
  "versioning",
  "VersioningConfiguration",
  "s3:PutBucketVersioning",
  "bucket-versioning",
  "versioning-configuration",
);

export interface ObjectLock {
  ObjectLockEnabled: "Enabled";
  Rule?: { DefaultRetention: { Mode: string; Days?: number; Years?: number } };
}
export const objectLock = xmlSetting<ObjectLock>(
  "object-lock",
  "ObjectLockConfiguration",
  "s3:PutBucketObjectLockConfiguration",
  "object-lock-configuration",
  "object-lock-configuration",
);

export interface Encryption {
  Rules: {
    ApplyServerSideEncryptionByDefault?: { SSEAlgorithm: string; KMSMasterKeyID?: string };
    BlockedEncryptionTypes?: { EncryptionType: string[] };
  }[];
}
export const encryption = xmlSetting<Encryption>(
  "encryption",
  "ServerSideEncryptionConfiguration",
  "s3:PutEncryptionConfiguration",
  "bucket-encryption",
  "server-side-encryption-configuration",
);

export const tagging = xmlSetting<{ TagSet: Tag[] }>(
  "tagging",
  "Tagging",
  "s3:PutBucketTagging",
  "bucket-tagging",
  "tagging",
);

export interface Logging {
  LoggingEnabled?: {
    TargetBucket: string;
    TargetPrefix: string;
    TargetObjectKeyFormat?: { SimplePrefix?: object; PartitionedPrefix?: { PartitionDateSource?: string } };
  };
}
export const logging = xmlSetting<Logging>(
  "logging",
  "BucketLoggingStatus",
  "s3:PutBucketLogging",
  "bucket-logging",
  "bucket-logging-status",
);

export const payment = xmlSetting<{ Payer: string }>(
  "requestPayment",
  "RequestPaymentConfiguration",
  "s3:PutBucketRequestPayment",
  "bucket-request-payment",
  "request-payment-configuration",
);

export const acceleration = xmlSetting<{ Status?: string }>(
  "accelerate",
  "AccelerateConfiguration",
  "s3:PutAccelerateConfiguration",
  "bucket-accelerate-configuration",
  "accelerate-configuration",
);

export const accessBlock = xmlSetting<Record<string, boolean>>(
  "publicAccessBlock",
  "PublicAccessBlockConfiguration",
  "s3:PutBucketPublicAccessBlock",
  "public-access-block",
  "public-access-block-configuration",
);

export const ownership = xmlSetting<{ Rules: { ObjectOwnership: string }[] }>(
  "ownershipControls",
  "OwnershipControls",
  "s3:PutBucketOwnershipControls",
  "bucket-ownership-controls",
  "ownership-controls",
);

export interface CORSRule {
  ID?: string;
  AllowedOrigins: string[];
  AllowedMethods: string[];
  AllowedHeaders?: string[];
  ExposeHeaders?: string[];
  MaxAgeSeconds?: number;
}
export const cors = xmlSetting<{ CORSRules: CORSRule[] }>(
  "cors",
  "CORSConfiguration",
  "s3:PutBucketCORS",
  "bucket-cors",
  "cors-configuration",
);

export interface RoutingRule {
  Condition?: { KeyPrefixEquals?: string; HttpErrorCodeReturnedEquals?: string };
  Redirect: {
    HostName?: string;
    Protocol?: string;
    ReplaceKeyPrefixWith?: string;
    ReplaceKeyWith?: string;
    HttpRedirectCode?: string;
  };
}
export interface Website {
  IndexDocument?: { Suffix: string };
  ErrorDocument?: { Key: string };
  RedirectAllRequestsTo?: { HostName: string; Protocol?: string };
  RoutingRules?: RoutingRule[];
}
export const website = xmlSetting<Website>(
  "website",
  "WebsiteConfiguration",
  "s3:PutBucketWebsite",
  "bucket-website",
  "website-configuration",
);

export interface RuleFilter {
  Prefix?: string;
  Tags?: Tag[];
  ObjectSizeGreaterThan?: number;
  ObjectSizeLessThan?: number;
}
export interface LifecycleRule {
  ID?: string;
  Status: string;
  Prefix?: string;
  Filter?: Omit<RuleFilter, "Tags"> & { Tag?: Tag; And?: RuleFilter };
  Expiration?: { Days?: number; Date?: string; ExpiredObjectDeleteMarker?: boolean };
  NoncurrentVersionExpiration?: { NoncurrentDays?: number; NewerNoncurrentVersions?: number };
  AbortIncompleteMultipartUpload?: { DaysAfterInitiation?: number };
  Transitions?: { Days?: number; Date?: string; StorageClass: string }[];
  NoncurrentVersionTransitions?: { NoncurrentDays?: number; StorageClass: string }[];
}

export function filterOf({ Prefix, Filter }: LifecycleRule): RuleFilter {
  const { Tag, And, ...rest } = Filter ?? {};
  return { Prefix, Tags: Tag && [Tag], ...rest, ...And };
}

/** S3 wants a single condition by itself, and several inside And. */
export function toFilter({ Tags = [], ...rest }: RuleFilter): LifecycleRule["Filter"] {
  const conditions = Tags.length + Object.values(rest).filter((v) => v !== undefined).length;
  if (conditions > 1) return { And: { ...rest, Tags: Tags.length > 0 ? Tags : undefined } };
  return conditions === 0 ? { Prefix: "" } : { ...rest, Tag: Tags[0] };
}

export interface Lifecycle {
  Rules: LifecycleRule[];
  TransitionDefaultMinimumObjectSize?: string;
}
const lifecycleRules = xmlSetting<Lifecycle>(
  "lifecycle",
  "LifecycleConfiguration",
  "s3:PutLifecycleConfiguration",
  "bucket-lifecycle-configuration",
  "lifecycle-configuration",
);
const minimumSize = "transition-default-minimum-object-size";

/** The minimum size for transitions belongs to the configuration, but travels in a header. */
export const lifecycle: Setting<Lifecycle> = {
  action: lifecycleRules.action,
  load: async (bucket, signal) => {
    const response = await read(bucket, "lifecycle", signal);
    if (!response) return undefined;
    const { Rules } = decode(parseXML(await response.text())) as Lifecycle;
    const size = response.headers.get(`x-amz-${minimumSize}`);
    return { Rules, TransitionDefaultMinimumObjectSize: size === "varies_by_storage_class" ? size : undefined };
  },
  save: (bucket, value) => {
    const size = value?.TransitionDefaultMinimumObjectSize;
    if (!size) return lifecycleRules.save(bucket, value);
    const body = toXML("LifecycleConfiguration", encode({ Rules: value.Rules } as unknown as XMLValue));
    return s3({ method: "PUT", bucket, query: { lifecycle: "" }, headers: { [`x-amz-${minimumSize}`]: size }, body });
  },
  command: (bucket, value) => {
    const size = value?.TransitionDefaultMinimumObjectSize;
    return lifecycleRules.command(bucket, value && { Rules: value.Rules }) + (size ? ` --${minimumSize} ${size}` : "");
  },
};

/** A rule also has members that the console only passes on. */
export type ReplicationRule = Pick<LifecycleRule, "ID" | "Status" | "Prefix" | "Filter">;
export interface Replication {
  Role?: string;
  Rules: ReplicationRule[];
}
export const replication: Setting<Replication> = {
  ...xmlSetting<Replication>("replication", "ReplicationConfiguration", "s3:PutReplicationConfiguration", "", ""),
  // The AWS CLI refuses the element DeleteReplication, which most rules have.
  command: (bucket, value) =>
    curlPut(`${bucket}?replication=`, toXML("ReplicationConfiguration", encode(value as unknown as XMLValue))),
};

/** The policy stays text, so that the user's formatting is kept. */
export const policy: Setting<string> = {
  action: "s3:PutBucketPolicy",
  load: async (bucket, signal) => (await read(bucket, "policy", signal))?.text(),
  save: (bucket, body) =>
    s3({ method: body ? "PUT" : "DELETE", bucket, query: { policy: "" }, body: body || undefined }),
  command: (bucket, text) =>
    text
      ? aws(["s3api", "put-bucket-policy"], { bucket, policy: JSON.parse(text) as object })
      : aws(["s3api", "delete-bucket-policy"], { bucket }),
};

export interface Grant {
  Grantee: { ID?: string; URI?: string; DisplayName?: string };
  Permission: string;
}
export interface ACL {
  Owner: { ID: string };
  AccessControlList: Grant[];
}

/** Writes grants as the values of x-amz-grant-* headers, which the AWS CLI takes as options too. */
function grantValues(value: ACL | undefined, prefix: string): Record<string, string> {
  const values: Record<string, string> = {};
  for (const { Grantee, Permission } of value?.AccessControlList ?? []) {
    const name = prefix + Permission.toLowerCase().replace("_", "-");
    values[name] = [values[name], Grantee.URI ? `uri="${Grantee.URI}"` : `id="${Grantee.ID}"`]
      .filter(Boolean)
      .join(",");
  }
  if (Object.keys(values).length === 0) throw new Error("An ACL needs at least one grant.");
  return values;
}

export const acl: Setting<ACL> = {
  action: "s3:PutBucketAcl",
  load: async (bucket, signal) =>
    decode(parseXML(await (await s3({ bucket, query: { acl: "" }, signal })).text())) as ACL,
  save: (bucket, value) =>
    s3({ method: "PUT", bucket, query: { acl: "" }, headers: grantValues(value, "x-amz-grant-") }),
  command: (bucket, value) => aws(["s3api", "put-bucket-acl"], { bucket, ...grantValues(value, "grant-") }),
};
