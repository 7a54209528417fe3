// What soft delete keeps of a bucket, and the names of its past moments.
import { op } from "../../lib/admin";
import { exactTime, plural } from "../../lib/format";
import type { BucketState } from "../../lib/ops.gen";
import { type Permission, useRefusal } from "../../lib/permissions";
import { type Query, useQuery } from "../../lib/query";
import { param } from "../../lib/router";
import { Notice } from "../../ui/States";

/** A right on the bucket, or with `prefix` on some of its keys. The first includes the second. */
export function undoRight(right: "Read" | "Restore" | "Configure", bucket: string, prefix?: string): Permission {
  const action = `undo:${right}`;
  return prefix ? { action, resource: bucket, or: `${bucket}/${prefix}` } : { action, resource: bucket };
}

async function stateOf(bucket: string, signal: AbortSignal): Promise<BucketState | undefined> {
  const { buckets } = await op("undo/status", { bucket }, signal);
  return buckets.find((b) => !b.deleted_ms) ?? buckets.at(-1);
}

/** The state of the bucket with that name, or else of a deleted one. It is not requested without permission. */
export function useSoftDelete(bucket: string, poll?: number): Query<BucketState | undefined> {
  const allowed = useRefusal(undoRight("Read", bucket)) === "";
  return useQuery(async (signal) => (allowed ? stateOf(bucket, signal) : undefined), [bucket, allowed], { poll });
}

export const isOn = (state: BucketState): boolean => state.seconds > 0 && !state.origin;

export const periodUnits = { d: [86400, "day"], h: [3600, "hour"], m: [60, "minute"], s: [1, "second"] } as const;

export type PeriodUnit = keyof typeof periodUnits;

/** Splits a period into a whole number and the largest unit. One day is 24 hours. */
export function splitPeriod(seconds: number): [number, PeriodUnit] {
  const units: PeriodUnit[] = seconds > 86400 ? ["d", "h", "m"] : ["h", "m"];
  const unit = units.find((u) => seconds % periodUnits[u][0] === 0) ?? "s";
  return [seconds / periodUnits[unit][0], unit];
}

export function periodText(seconds: number): string {
  const [n, unit] = splitPeriod(seconds);
  return seconds > 0 ? plural(n, periodUnits[unit][1]) : "Off";
}

/** Writes a time as the moment of an alias, such as 20261225t183000z. */
export const momentOf = (time: Date): string =>
  time
    .toISOString()
    .replace(/[-:]|\.\d+/g, "")
    .toLowerCase();

/** Names a moment in a sentence. */
export function momentText(moment: string): string {
  const time = Date.parse(moment.replace(/^(\d{4})(\d\d)(\d\d)t(\d\d)(\d\d)(\d\d)z$/, "$1-$2-$3T$4:$5:$6Z"));
  if (/^\d{8}t\d{6}z$/.test(moment) && !Number.isNaN(time)) return exactTime(time);
  if (moment === param("at") && /^\d{1,14}$/.test(param("before")))
    return `the moment before the change at ${exactTime(Number(param("before")))}`;
  return /^[0-9a-f]{24}$/.test(moment) ? `the start of restore job ${moment}` : `the snapshot ${moment}`;
}

export const aliasOf = (bucket: string, moment: string): string => `${bucket}--${moment}-s3alias`;

/** BUCKET[/PREFIX], as commands take it. */
export const targetOf = (bucket: string, prefix?: string): string => (prefix ? `${bucket}/${prefix}` : bucket);

/** Says whether soft delete can bring back what a dialog is about to delete. */
export function DeletionNotice({ bucket, what, children }: { bucket: string; what: string; children?: string }) {
  const state = useSoftDelete(bucket).data;
  const outcome = () => {
    if (!state) return "This cannot be undone, unless soft delete is on for the bucket.";
    if (!isOn(state)) return "Soft delete is off for the bucket, so this cannot be undone.";
    return `Soft delete keeps ${what} for up to ${periodText(state.seconds)}. After that, this cannot be undone.`;
  };
  return <Notice tone={state && isOn(state) ? "info" : "warn"}>{[children, outcome()].join(" ").trim()}</Notice>;
}
