// The uploads of this tab: their order, pauses, retries and totals. It lasts across pages.

import { signal } from "@preact/signals";
import { messageOf } from "../../../lib/http";
import { reloadAll } from "../../../lib/query";
import { keyProblem } from "../keys";
import { hasCode, hasStatus } from "../store";
import { beginBatch, discardMultipart, endBatch } from "./batches";
import type { LocalFile, LocalFiles } from "./files";
import type { BatchRecord } from "./journal";
import type { Replacing } from "./replacing";
import { bytesSent, connections, serverAnswers } from "./send";
import { type Outcome, transfer, type Upload } from "./transfer";

export type State =
  | "waiting"
  | "sending"
  | "retrying"
  | "paused"
  | "conflict"
  | "failed"
  | "stored"
  | "unchanged"
  | "skipped"
  | "canceled";

interface Batch {
  record: BatchRecord;
  resumed: boolean;
  reading: boolean;
  canceled: boolean;
  /** The items that have not ended. Failed ones count, because they can be retried. */
  open: number;
  failed: number;
  /** What the user said about keys that exist. */
  decision?: "replace" | "skip";
  /** Set with the decision to replace. */
  replacing?: Promise<Replacing | undefined>;
}

export interface Item extends Upload {
  id: number;
  group: Batch;
  state: State;
  sent: number;
  failures: number;
  error?: unknown;
  /** False if another attempt cannot help. */
  retryable: boolean;
  /** Set if an attempt has found an object under the key. */
  existed?: boolean;
  /** Set while an attempt runs. */
  controller?: AbortController;
}

export interface Summary {
  counts: Record<State, number>;
  /** Of all files but those skipped, canceled or failed. */
  bytes: number;
  sent: number;
  bytesPerSecond: number;
  reading: boolean;
  /** Set while all uploads are paused; `error` is the cause unless the user asked for it. */
  paused?: { error?: unknown };
  offline: boolean;
}

/** Folders are read only this far ahead, which bounds the memory for a huge tree. */
const waitingMax = 10_000;

/** The list forgets older uploads that have ended; the totals keep them. */
const endedMax = 10_000;

/** Twice the connections, so that checksums are computed while other files are sent. */
const activeMax = 2 * connections;

/** With the delays below, the store gets about two minutes to recover. */
const attemptsMax = 12;

const ended = new Set<State>(["stored", "unchanged", "skipped", "canceled"]);
const uncounted = new Set<State>(["skipped", "canceled", "failed"]);

function emptySummary(): Summary {
  const open = { waiting: 0, sending: 0, retrying: 0, paused: 0, conflict: 0, failed: 0 };
  const counts = { ...open, stored: 0, unchanged: 0, skipped: 0, canceled: 0 };
  return { counts, bytes: 0, sent: 0, bytesPerSecond: 0, reading: false, offline: false };
}

let items: Item[] = [];
let totals = emptySummary();
let nextId = 0;
const batches = new Set<Batch>();
const waiting = new Set<Item>();
const active = new Set<Item>();
let readers: (() => void)[] = [];

/** A snapshot for the tray, renewed at intervals: thousands of files change faster. */
export const uploads = signal({ items, summary: emptySummary() });

/** Whether the tray is unfolded. It unfolds by itself when it has something to say. */
export const trayOpen = signal(false);

/** Called for each file that has arrived. */
export const onStored = new Set<(bucket: string, key: string) => void>();

export function isBusy({ counts, reading }: Summary): boolean {
  return reading || counts.waiting + counts.sending + counts.retrying + counts.paused + counts.conflict > 0;
}

export async function addUploads(bucket: string, folder: string, local: LocalFiles): Promise<void> {
  if (local.names.length === 0) return;
  const { record, resumed } = await beginBatch(bucket, folder, local.names);
  if (batches.size === 0) clearEnded();
  const group: Batch = { record, resumed, reading: true, canceled: false, open: 0, failed: 0 };
  batches.add(group);
  trayOpen.value = true;
  publish();
  for await (const file of local.files) {
    while (waiting.size >= waitingMax && !group.canceled) await new Promise<void>((resolve) => readers.push(resolve));
    if (group.canceled) break;
    add(group, file);
    pump();
  }
  group.reading = false;
  finishIfDone(group);
  changed();
}

function add(group: Batch, { path, file }: LocalFile): void {
  const key = group.record.folder + path;
  const error = file instanceof Error ? file : keyProblem(key) && new Error(keyProblem(key));
  const item: Item = {
    id: nextId++,
    group,
    batch: group.record,
    key,
    file: file instanceof Error ? new File([], "") : file,
    replace: false,
    uncertain: group.resumed,
    state: "waiting",
    sent: 0,
    failures: 0,
    retryable: !error,
  };
  items.push(item);
  waiting.add(item);
  group.open++;
  totals.counts.waiting++;
  totals.bytes += item.file.size;
  if (error) setState(item, "failed", error);
}

function setSent(item: Item, sent: number): void {
  if (uncounted.has(item.state)) return;
  totals.sent += sent - item.sent;
  item.sent = sent;
  changed();
}

function setState(item: Item, state: State, error?: unknown): void {
  const old = item.state;
  if (uncounted.has(state)) setSent(item, 0);
  totals.bytes += item.file.size * (Number(uncounted.has(old)) - Number(uncounted.has(state)));
  totals.counts[old]--;
  totals.counts[state]++;
  Object.assign(item, { state, error });
  if (state === "stored" || state === "unchanged") setSent(item, item.file.size);
  if (state === "waiting") waiting.add(item);
  else waiting.delete(item);
  item.group.failed += Number(state === "failed") - Number(old === "failed");
  if (ended.has(state) && !ended.has(old)) item.group.open--;
  if (ended.has(state) && !item.controller) release(item);
  changed();
}

/** Cleans up after an item that has ended and has no attempt running. */
function release(item: Item): void {
  if (item.multipart) void discardMultipart(item.batch.id, item.multipart);
  item.multipart = undefined;
  finishIfDone(item.group);
}

function finishIfDone(group: Batch): void {
  if (group.reading || group.open > group.failed) return;
  if ([...active].some((item) => item.group === group)) return;
  void group.replacing?.then((replacing) => replacing?.offerUndo());
  if (group.open === 0 && batches.delete(group)) void endBatch(group.record);
}

function pump(): void {
  for (const item of waiting) {
    if (totals.paused || active.size >= activeMax) break;
    // The item's previous attempt may not have noticed yet that it was aborted.
    if (!item.controller) void run(item);
  }
  if (waiting.size < waitingMax / 2) wakeReaders();
}

function wakeReaders(): void {
  for (const wake of readers) wake();
  readers = [];
}

async function run(item: Item): Promise<void> {
  item.controller = new AbortController();
  const { signal } = item.controller;
  active.add(item);
  setState(item, "sending");
  const progress = (bytes: number) => {
    if (bytes <= item.sent) return;
    item.failures = 0;
    setSent(item, bytes);
  };
  while (item.state === "sending" && !signal.aborted) {
    try {
      item.replace = item.group.decision === "replace";
      const replacing = await item.group.replacing;
      signal.throwIfAborted();
      const outcome = await transfer(item, { signal, progress });
      if (outcome === "exists") item.existed = true;
      else replacing?.add(item.key, item.existed === true);
      totals.offline = false;
      settle(item, outcome, signal);
    } catch (error) {
      item.uncertain = true;
      if (!signal.aborted) await recover(item, error, signal);
    }
  }
  item.controller = undefined;
  active.delete(item);
  if (ended.has(item.state)) release(item);
  else finishIfDone(item.group);
  pump();
  if (active.size === 0 && !item.group.reading) reloadAll();
}

function settle(item: Item, outcome: Outcome, signal: AbortSignal): void {
  const { decision } = item.group;
  if (outcome !== "exists") {
    // Also if it was canceled too late: the list says what happened.
    setState(item, outcome);
    for (const listener of onStored) listener(item.batch.bucket, item.key);
  } else if (signal.aborted) {
    return;
  } else if (item.key.endsWith("/")) {
    setState(item, "unchanged");
  } else if (decision !== "replace" || item.replace) {
    setSent(item, 0);
    setState(item, decision ? "skipped" : "conflict");
    if (totals.counts.conflict === 1) trayOpen.value = true;
  }
}

/** Decides whether a failed attempt is repeated, and waits until it is time for that. */
async function recover(item: Item, error: unknown, signal: AbortSignal): Promise<void> {
  if (hasStatus(error, 507)) {
    pauseAll(error);
    trayOpen.value = true;
    return;
  }
  if (hasCode(error, "QuotaExceeded")) {
    // Its parts would go on filling the quota.
    if (item.multipart) await discardMultipart(item.batch.id, item.multipart);
    item.multipart = undefined;
    if (signal.aborted) return;
    setState(item, "failed", new Error(`${item.batch.bucket} has no room: ${messageOf(error)}`));
    trayOpen.value = true;
    return;
  }
  const lost = hasStatus(error, 0, 502, 504);
  // While the server is away, waiting costs no attempt, however long it takes.
  const away = lost && !(await serverAnswers());
  if (signal.aborted) return;
  totals.offline = away;
  const temporary =
    lost || hasStatus(error, 408, 429, 500, 503) || hasCode(error, "RequestTimeout", "IncompleteBody", "NoSuchUpload");
  // A request that breaks although the server answers is likely to break again.
  if (!away) item.failures += lost ? 3 : 1;
  if (!temporary || item.failures >= attemptsMax) {
    setState(item, "failed", error);
    return;
  }
  setState(item, "retrying", error);
  const delay = away ? 1500 : Math.min(15_000, 250 * 2 ** item.failures);
  await new Promise((resolve) => {
    setTimeout(resolve, delay * (0.75 + Math.random() / 2));
    signal.addEventListener("abort", resolve, { once: true });
  });
  if (!signal.aborted) setState(item, "sending");
}

function interrupt(item: Item, state: State): void {
  item.controller?.abort();
  setState(item, state);
}

export function pause(item: Item): void {
  if (!ended.has(item.state)) interrupt(item, "paused");
}

/** Continues a paused upload, or retries a failed one. */
export function resume(item: Item): void {
  if (item.state !== "paused" && !(item.state === "failed" && item.retryable)) return;
  item.failures = 0;
  setState(item, "waiting");
  pump();
}

export function cancel(item: Item): void {
  if (!ended.has(item.state)) interrupt(item, "canceled");
}

export function pauseAll(error?: unknown): void {
  totals.paused = { error };
  const queued = [...waiting];
  for (const item of active) {
    if (item.state === "sending" || item.state === "retrying") interrupt(item, "waiting");
  }
  // What was interrupted continues first.
  for (const item of queued) if (waiting.delete(item)) waiting.add(item);
  changed();
}

export function resumeAll(): void {
  totals.paused = undefined;
  for (const item of items) if (item.state === "paused") resume(item);
  pump();
  changed();
}

export function retryFailed(): void {
  for (const item of items) if (item.state === "failed") resume(item);
}

export function cancelAll(): void {
  for (const group of batches) group.canceled = true;
  for (const item of items) cancel(item);
  wakeReaders();
}

/** Answers for all files that were dropped together with this one. */
export function decideConflicts({ group }: Item, decision: "replace" | "skip"): void {
  group.decision = decision;
  if (decision === "replace") {
    // The tray is part of every page, so the code of Undo is loaded only when it is needed.
    group.replacing ??= import("./replacing")
      .then(({ beginReplacing }) => beginReplacing(group.record))
      .catch(() => undefined);
  }
  for (const item of items) {
    if (item.state !== "conflict" || item.group !== group) continue;
    setState(item, decision === "replace" ? "waiting" : "skipped");
  }
  pump();
}

/** Empties the list once nothing is running. Failed uploads are given up. */
export function dismiss(): void {
  cancelAll();
  clearEnded();
}

function clearEnded(): void {
  if (active.size > 0) return;
  items = [];
  totals = emptySummary();
  publish();
}

let timer: ReturnType<typeof setTimeout> | undefined;
let samples: { time: number; bytes: number }[] = [];

function changed(): void {
  timer ??= setTimeout(publish, 400);
}

function publish(): void {
  clearTimeout(timer);
  timer = undefined;
  let surplus = items.length - endedMax - [...batches].reduce((n, group) => n + group.open, 0);
  if (surplus > 0) items = items.filter((item) => !ended.has(item.state) || surplus-- <= 0);
  totals.reading = [...batches].some((group) => group.reading);
  if (!isBusy(totals)) Object.assign(totals, { paused: undefined, offline: false });

  const now = { time: performance.now(), bytes: bytesSent() };
  samples = active.size > 0 ? [...samples.filter(({ time }) => time > now.time - 5000), now] : [];
  const first = samples[0] ?? now;
  const seconds = (now.time - first.time) / 1000;
  totals.bytesPerSecond = seconds > 0.5 ? (now.bytes - first.bytes) / seconds : 0;

  uploads.value = { items, summary: { ...totals, counts: { ...totals.counts } } };
  if (active.size > 0) changed();
}
