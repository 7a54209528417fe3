// Undo through soft delete: a restore of the keys that an action has changed, which reverts only
// this user's changes between the action's start and its end.

import { op } from "../../../lib/admin";
import type { RestoreJob, RestoreRequest } from "../../../lib/ops.gen";
import { isAllowed } from "../../../lib/permissions";
import { undoRight } from "../../history/state";
import type { Job, JobSpec } from "./job";
import type { Selection } from "./selection";

/** The keys that an action may change. keep_new is set if it only deletes or overwrites them. */
export interface Scope {
  bucket: string;
  keys: string[];
  prefixes: string[];
  keep_new?: boolean;
}

export function scopeOf({ bucket, entries, prefixes }: Selection): Scope {
  return { bucket, keys: entries.map(({ key }) => key), prefixes, keep_new: true };
}

/** Bounds the keys that an action remembers for its Undo. */
export const changedMax = 100_000;

// What one restore can name.
const namesMax = 5000;
const nameBytesMax = 256 << 10;

function split(scope: Scope): Scope[] {
  const parts: Scope[] = [];
  let [names, bytes] = [0, 0];
  for (const list of ["keys", "prefixes"] as const) {
    for (const name of scope[list]) {
      const size = new TextEncoder().encode(name).length;
      [names, bytes] = [names + 1, bytes + size];
      if (parts.length === 0 || names > namesMax || bytes > nameBytesMax) {
        parts.push({ ...scope, keys: [], prefixes: [] });
        [names, bytes] = [1, size];
      }
      parts.at(-1)?.[list].push(name);
    }
  }
  return parts;
}

/** Returns the present moment. It throws if the user could not restore the keys to it. */
async function mark(scope: Scope) {
  const [first] = await Promise.all(split(scope).map((part) => op("undo/mark", part)));
  if (!first) throw new Error("Nothing is selected.");
  return first;
}

/** Like mark, but returns nothing if the user could not undo a change of the keys. */
async function tryMark(scope: Scope) {
  const sample = scope.keys[0] ?? scope.prefixes[0];
  const rights = (["Read", "Restore"] as const).map((right) => isAllowed(undoRight(right, scope.bucket, sample)));
  if ((await Promise.all(rights)).includes(false)) return undefined;
  return mark(scope).catch(() => undefined);
}

/** Returns for how many seconds the user could undo a change of the keys, or 0. */
export async function undoPeriod(scope: Scope): Promise<number> {
  return (await tryMark(scope))?.seconds ?? 0;
}

/** The keys that an action has changed within one scope. */
export class Changes {
  readonly keys = new Set<string>();
  /** Keys whose request failed. The server may have carried it out before the response was lost. */
  readonly doubtful = new Set<string>();
  from = "";

  constructor(readonly scope: Scope) {}

  add(key: string): void {
    if (this.keys.size <= changedMax) this.keys.add(key);
  }
}

async function runRestore(job: Job, request: RestoreRequest): Promise<RestoreJob> {
  job.signal.throwIfAborted();
  let [restore] = (await op("undo/restore", request)).jobs;
  while (restore?.state === "running") {
    await new Promise((resolve) => setTimeout(resolve, 200));
    [restore] = (await op(job.signal.aborted ? "undo/cancel" : "undo/jobs", { ids: [restore.id] })).jobs;
  }
  if (!restore) throw new Error("There is nothing to restore.");
  return restore;
}

/** Reverts one scope after the other. A move loses its copies only after all its originals are back. */
async function revert(job: Job, all: Changes[], until: string, versions: boolean): Promise<void> {
  for (const changes of all) {
    const { scope, keys, doubtful, from } = changes;
    const named =
      keys.size > changedMax ? scope : { ...scope, keys: [...new Set([...keys, ...doubtful])], prefixes: [] };
    for (const part of split(named)) {
      const { counts, conflicts = [], ...end } = await runRestore(job, { ...part, to: from, until, own: true });
      if (changes === all[0])
        job.count("done", versions ? counts.versions : counts.undeleted + counts.reverted + counts.deleted);
      for (const key of conflicts) job.fail(key, new Error("It was changed later, and stays as it is."));
      job.count("failed", counts.conflicts - conflicts.length);
      if (end.state !== "done") throw new Error(`The restore job's state is "${end.state}". ${end.error ?? ""}`);
      if (end.incomplete) throw new Error("Some of the objects are no longer kept.");
    }
    const { done, failed } = job.progress.peek();
    if (changes !== all.at(-1) && (failed > 0 || done < keys.size)) {
      throw new Error("Not all objects could return, so the moved objects also stay at the destination.");
    }
  }
}

/** Returns the Undo of the changes that follow, or nothing if the user could not undo them. */
export async function beginUndo(changes: Changes): Promise<JobSpec["undo"]> {
  const start = await tryMark(changes.scope);
  if (!start?.seconds) return undefined;
  changes.from = start.moment;
  return async () => {
    const { moment } = await mark(changes.scope);
    return { doing: "Restoring", did: "Restored", work: (job) => revert(job, [changes], moment, false) };
  };
}

/** Adds Undo to a job whose work records its keys in `all`. The job does not begin if Undo is impossible. */
export function withUndo(spec: JobSpec, all: Changes[]): JobSpec {
  return {
    ...spec,
    work: async (job) => {
      for (const changes of all) changes.from = (await mark(changes.scope)).moment;
      await spec.work(job);
    },
    undo: async () => {
      // The destination of a copy has other objects too, so it is reverted only by its keys.
      if (!all[0] || all.some(({ scope, keys }) => !scope.keep_new && keys.size > changedMax)) return undefined;
      const { moment } = await mark(all[0].scope);
      const did = all[0].scope.keep_new ? "Restored" : "Undid the copy of";
      return {
        doing: "Restoring",
        did,
        noun: spec.noun,
        work: (job) => revert(job, all, moment, spec.noun === "version"),
      };
    },
  };
}
