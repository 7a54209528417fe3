// The buckets that the signed-in user can use.
import { admin, allPages } from "./admin";

export interface Rights {
  List: boolean;
  Read: boolean;
  Write: boolean;
}

/** Optional fields are absent if the user is not allowed to know them. */
export interface Bucket extends Rights {
  Name: string;
  Account?: string;
  CreationDate?: string;
  Prefixes?: (Rights & { Prefix: string })[];
  Public?: boolean;
  Versioning?: "Enabled" | "Suspended" | "Disabled";
  ObjectLock?: boolean;
  Encryption?: "none" | "AES256" | "aws:kms" | "aws:kms:dsse";
  /** The ARN of the default KMS key, if its use needs a permission. */
  KMSKey?: string;
  Usage?: { Objects: number; Bytes: number; UploadBytes?: number; QuotaBytes?: number; QuotaObjects?: number };
}

export const listBuckets = (signal?: AbortSignal): Promise<Bucket[]> =>
  allPages<Bucket>("iam/ListAccessibleBuckets", "Buckets", { MaxItems: 1000 }, signal);

export async function findBucket(name: string, signal?: AbortSignal): Promise<Bucket | undefined> {
  const page = await admin<{ Buckets?: Bucket[] }>("iam/ListAccessibleBuckets", { Prefix: name, MaxItems: 1 }, signal);
  return page.Buckets?.find((bucket) => bucket.Name === name);
}
