import { admin } from "../../lib/admin";
import { minikv } from "../../lib/command";
import { ApiError } from "../../lib/http";
import type { Setting } from "./documents";

/** 0 means no limit. */
export interface Quota {
  bytes: number;
  objects: number;
}

interface Usage {
  Buckets?: { BucketName: string; QuotaBytes?: number; QuotaObjects?: number }[];
}

export const quota: Setting<Quota> = {
  action: "usage:PutQuota",
  read: { action: "usage:ListUsage" },
  load: async (bucket, signal) => {
    const usage = await admin<Usage>("usage/ListUsage", { Prefix: bucket, MaxItems: 1 }, signal);
    const found = usage.Buckets?.find((b) => b.BucketName === bucket);
    if (!found) throw new ApiError(403, "AccessDenied", "The bucket does not belong to your account.");
    return { bytes: found.QuotaBytes ?? 0, objects: found.QuotaObjects ?? 0 };
  },
  save: (bucket, q) => admin("usage/PutQuota", { BucketName: bucket, Bytes: q?.bytes ?? 0, Objects: q?.objects ?? 0 }),
  command: (bucket, q) =>
    q?.bytes || q?.objects
      ? minikv(["quota", "set", bucket, ...(q.bytes ? [String(q.bytes)] : [])], { objects: q.objects || undefined })
      : minikv(["quota", "remove", bucket]),
};
