// The tabs of a bucket, and who has a use for each.
import type { Bucket } from "../../lib/buckets";
import type { Permission } from "../../lib/permissions";
import { session } from "../../lib/session";

export interface BucketTab {
  path: string;
  label: string;
  /** Other words by which the search finds it. */
  keywords?: string;
  /** It is shown to a user who has any of these. */
  needsAny?: Permission[];
}

export function bucketTabs(name: string, bucket?: Bucket): BucketTab[] {
  const s3 = (...actions: string[]) => actions.map((action) => ({ action: `s3:${action}`, resource: name }));
  const places = [name, ...(bucket?.Prefixes ?? []).map(({ Prefix }) => `${name}/${Prefix}`)];
  const tables = { path: "tables", label: "Tables", keywords: "iceberg catalog schema snapshots trino pyiceberg" };
  return [
    { path: "", label: "Objects" },
    ...(session().iceberg ? [tables] : []),
    {
      path: "history",
      label: "History",
      keywords: "undelete undo restore recover revert snapshots soft delete trash recycle bin",
      needsAny: places.map((resource) => ({ action: "undo:Read", resource })),
    },
    {
      path: "settings",
      label: "Settings",
      keywords: "versioning object lock retention encryption quota tags access logs compression origin delete bucket",
      // Reading the state of versioning is not enough: most users may, and a badge already shows it.
      needsAny: [
        ...s3("PutBucketVersioning", "GetBucketObjectLockConfiguration", "GetEncryptionConfiguration", "DeleteBucket"),
        ...s3("GetBucketTagging", "GetBucketLogging", "GetBucketRequestPayment", "GetAccelerateConfiguration"),
        { action: "usage:PutQuota", resource: name },
      ],
    },
    {
      path: "access",
      label: "Access",
      keywords: "make public private anonymous bucket policy acl",
      needsAny: s3("GetBucketPolicy", "GetBucketAcl", "GetBucketPublicAccessBlock", "GetBucketOwnershipControls"),
    },
    {
      path: "lifecycle",
      label: "Lifecycle",
      keywords: "expire expiry expiration ilm",
      needsAny: s3("GetLifecycleConfiguration"),
    },
    {
      path: "notifications",
      label: "Notifications",
      keywords: "webhooks events kafka nats amqp sqs",
      needsAny: s3("GetBucketNotification"),
    },
    {
      path: "replication",
      label: "Replication",
      keywords: "mirror remote standby failover resync",
      needsAny: ["Get", "Set"].map((verb) => ({
        action: `admin:${verb}BucketTarget`,
        resource: `arn:aws:s3:::${name}`,
      })),
    },
    {
      path: "web",
      label: "Web",
      keywords: "cors static website redirects",
      needsAny: s3("GetBucketCORS", "GetBucketWebsite"),
    },
    { path: "uploads", label: "Uploads", keywords: "incomplete multipart", needsAny: s3("ListBucketMultipartUploads") },
  ];
}
