// The button in the top bar and the panel that show the uploads, on every page.

import {
  ChevronDown,
  CircleAlert,
  CircleArrowUp,
  CircleCheck,
  CircleMinus,
  CirclePause,
  Clock,
  type IconNode,
  Info,
  Pause,
  Play,
  RotateCw,
  TriangleAlert,
  Upload,
  X,
} from "lucide";
import { useEffect, useRef, useState } from "preact/hooks";
import { findBucket } from "../../../lib/buckets";
import { bytes, count, duration, plural, relativeTime, visible } from "../../../lib/format";
import { messageOf } from "../../../lib/http";
import { useQuery } from "../../../lib/query";
import { href, param } from "../../../lib/router";
import { Button } from "../../../ui/Button";
import { Dialog, openDialog } from "../../../ui/Dialog";
import { Checkbox } from "../../../ui/Field";
import { Icon } from "../../../ui/Icon";
import { ErrorNotice, Notice } from "../../../ui/States";
import { announce } from "../../../ui/Toast";
import { Meter, Name } from "../../../ui/Values";
import { isOn, periodText, useSoftDelete } from "../../history/state";
import { ExistsQuestion } from "../ExistsQuestion";
import { parentOf } from "../keys";
import { hasCode } from "../store";
import { useVisibleRows } from "../virtual";
import { endBatch, findInterrupted, interrupted } from "./batches";
import { chooseUpload } from "./choose";
import type { BatchRecord } from "./journal";
import * as queue from "./queue";
import { type Item, isBusy, type State, type Summary, trayOpen, uploads } from "./queue";
import "./tray.css";

const states: Record<State, [word: string, icon: IconNode, tone: string]> = {
  waiting: ["Waiting", Clock, "muted"],
  // No spinner: drawing one for each row takes processor time from the uploads.
  sending: ["Uploading", CircleArrowUp, "info"],
  retrying: ["Retrying", RotateCw, "warn"],
  paused: ["Paused", CirclePause, "muted"],
  conflict: ["Already exists", TriangleAlert, "warn"],
  failed: ["Failed", CircleAlert, "bad"],
  stored: ["Uploaded", CircleCheck, "good"],
  unchanged: ["Already uploaded", CircleCheck, "good"],
  skipped: ["Skipped: already exists", CircleMinus, "muted"],
  canceled: ["Canceled", CircleMinus, "muted"],
};

const totalOf = ({ counts }: Summary) => Object.values(counts).reduce((a, b) => a + b);
const arrivedOf = ({ counts }: Summary) => counts.stored + counts.unchanged;

function titleOf(summary: Summary): string {
  const [total, arrived] = [totalOf(summary), arrivedOf(summary)];
  if (summary.paused) return "Uploads paused";
  if (isBusy(summary))
    return summary.reading ? `Uploading ${count(total)}+ files` : `Uploading ${plural(total, "file")}`;
  if (total === 0) return "Uploads";
  return `Uploaded ${arrived < total ? `${count(arrived)} of ` : ""}${plural(total, "file")}`;
}

function detailsOf(summary: Summary): string {
  const { counts, sent, bytesPerSecond: speed } = summary;
  const busy = isBusy(summary);
  const parts = [
    busy ? `${bytes(sent)} of ${bytes(summary.bytes)}` : bytes(sent),
    busy && `${count(arrivedOf(summary))} done`,
    busy && speed > 0 && `${bytes(speed)}/s`,
    busy && speed > 0 && !summary.reading && `${duration(Math.ceil((summary.bytes - sent) / speed))} left`,
    counts.unchanged > 0 && `${count(counts.unchanged)} already there`,
    counts.skipped > 0 && `${count(counts.skipped)} skipped`,
    counts.canceled > 0 && `${count(counts.canceled)} canceled`,
    counts.failed > 0 && `${count(counts.failed)} failed`,
  ];
  return parts.filter(Boolean).join(" · ");
}

export function Tray() {
  const { summary } = uploads.value;
  const { counts } = summary;
  const busy = isBusy(summary);
  const button = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    findInterrupted().then(() => {
      if (interrupted.value.length > 0) trayOpen.value = true;
    });
  }, []);
  useEffect(() => {
    if (totalOf(summary) > 0 || busy) announce(busy ? "The upload has started" : titleOf(summary));
    if (!busy) return;
    const ask = (event: Event) => event.preventDefault();
    addEventListener("beforeunload", ask);
    return () => removeEventListener("beforeunload", ask);
  }, [busy]);
  const needsUser =
    counts.failed + counts.conflict + interrupted.value.length > 0 || summary.paused?.error !== undefined;
  // Finished uploads give way to the details of an object.
  const details = param("key");
  useEffect(() => {
    if (details && !busy && !needsUser) trayOpen.value = false;
  }, [details, busy]);
  if (totalOf(summary) === 0 && !busy && interrupted.value.length === 0) return null;

  const show = (open: boolean) => {
    trayOpen.value = open;
    button.current?.focus();
  };
  return (
    <>
      <button
        type="button"
        ref={button}
        class="button quiet tabular"
        aria-expanded={trayOpen.value}
        onClick={() => show(!trayOpen.value)}
      >
        <Icon icon={needsUser ? TriangleAlert : Upload} class={needsUser ? "warn" : ""} />
        <span class="tray-word">Uploads</span>
        {busy && <span>{Math.floor((100 * summary.sent) / Math.max(1, summary.bytes))}%</span>}
      </button>
      {trayOpen.value && <Panel fold={() => show(false)} />}
    </>
  );
}

function Panel({ fold }: { fold: () => void }) {
  const { items, summary } = uploads.value;
  const { counts, paused } = summary;
  const [onlyFailed, setOnlyFailed] = useState(false);
  const busy = isBusy(summary);
  const held = paused || (counts.paused > 0 && counts.waiting + counts.sending + counts.retrying === 0);
  const conflict = counts.conflict > 0 && items.find((item) => item.state === "conflict");
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== "Escape") return;
    event.stopPropagation();
    fold();
  };
  return (
    <section class="tray" aria-label="Uploads" onKeyDown={onKeyDown}>
      <header class="row">
        <h2 class="grow">{titleOf(summary)}</h2>
        {busy && (
          <Button
            kind="quiet"
            icon={held ? Play : Pause}
            label={held ? "Resume all" : "Pause all"}
            onClick={() => (held ? queue.resumeAll() : queue.pauseAll())}
          />
        )}
        <Button kind="quiet" icon={ChevronDown} label="Hide uploads" onClick={fold} />
        {!busy && items.length > 0 && <Button kind="quiet" icon={X} label="Clear uploads" onClick={queue.dismiss} />}
      </header>
      <div class="tray-body stack tight">
        {busy && <Meter label="All uploads" value={summary.sent} max={summary.bytes} />}
        {items.length > 0 && <p class="muted small tabular">{detailsOf(summary)}</p>}
        {summary.offline && !paused && (
          <Notice tone="warn">The server does not answer. The uploads continue when it is back.</Notice>
        )}
        <ErrorNotice
          error={paused?.error}
          note="All uploads are paused until there is space."
          retry={queue.resumeAll}
        />
        {conflict && (
          <ExistsQuestion
            example={`${conflict.batch.bucket}/${conflict.key}`}
            number={items.filter((item) => item.state === "conflict" && item.group === conflict.group).length}
            answer={(replace) => queue.decideConflicts(conflict, replace ? "replace" : "skip")}
          >
            <ReplacedFate bucket={conflict.batch.bucket} />
          </ExistsQuestion>
        )}
        {interrupted.value.map((record) => (
          <Interrupted key={record.id} record={record} />
        ))}
      </div>
      {items.length > 0 && <List onlyFailed={onlyFailed && counts.failed > 0} />}
      {(busy || counts.failed > 0) && (
        <footer class="row wrap">
          <div class="grow">
            {counts.failed > 0 && <Checkbox label="Only failed" value={onlyFailed} onChange={setOnlyFailed} />}
          </div>
          {counts.failed > 0 && <Button onClick={queue.retryFailed}>Retry failed</Button>}
          {busy && <Button onClick={queue.cancelAll}>Cancel all</Button>}
        </footer>
      )}
    </section>
  );
}

/** A row has space for a few words, and the server's denial begins with the user's ARN. */
const shortError = (error: unknown) =>
  hasCode(error, "AccessDenied") ? "You are not allowed to upload this." : messageOf(error);

/** Says whether an object that an upload replaces can be brought back. */
function ReplacedFate({ bucket }: { bucket: string }) {
  const versioning = useQuery((signal) => findBucket(bucket, signal), [bucket]).data?.Versioning;
  const kept = useSoftDelete(bucket).data;
  if (versioning === "Enabled") return <p>A replaced object stays as an earlier version.</p>;
  if (kept && isOn(kept)) return <p>Soft delete keeps a replaced object for up to {periodText(kept.seconds)}.</p>;
  return (
    <strong>{kept && versioning ? "Replacing cannot be undone." : "You may not be able to undo replacing."}</strong>
  );
}

function Interrupted({ record }: { record: BatchRecord }) {
  const { bucket, folder, names } = record;
  const more = names.length > 2 ? ` and ${count(names.length - 2)} more` : "";
  return (
    <Notice tone="warn" title="An upload was interrupted">
      <p>
        {visible(names.slice(0, 2).join(", "))}
        {more} to <a href={href(["buckets", bucket], { prefix: folder })}>{visible(`${bucket}/${folder}`)}</a>, started{" "}
        {relativeTime(record.started)}. Choose the same files again, or drop them there. Only what is missing is sent.
      </p>
      <div class="row wrap notice-buttons">
        {names.some((name) => !name.endsWith("/")) && (
          <Button onClick={() => chooseUpload(bucket, folder, "files")}>Choose files</Button>
        )}
        {names.some((name) => name.endsWith("/")) && (
          <Button onClick={() => chooseUpload(bucket, folder, "folder")}>Choose folder</Button>
        )}
        <Button kind="quiet" onClick={() => endBatch(record)}>
          Discard
        </Button>
      </div>
    </Notice>
  );
}

const rowHeight = 52;

function List({ onlyFailed }: { onlyFailed: boolean }) {
  // Reading the signal here renders the list again although its array is the same.
  const all = uploads.value.items;
  const items = onlyFailed ? all.filter((item) => item.state === "failed") : all;
  const scroller = useRef<HTMLDivElement>(null);
  const rows = useVisibleRows(scroller, items.length, rowHeight);
  // The list follows the running uploads until the user takes it over.
  const following = useRef(true);
  const takeOver = () => {
    following.current = false;
  };
  useEffect(() => {
    const running = items.findLastIndex((item) => item.state === "sending");
    if (following.current && running >= 0) scroller.current?.scrollTo(0, (running - 4) * rowHeight);
  });
  return (
    <div class="tray-list" ref={scroller} onPointerEnter={takeOver} onFocusIn={takeOver}>
      <ul style={{ height: `${items.length * rowHeight}px` }}>
        {rows.map((i) => {
          const item = items[i] as Item;
          return (
            <li key={item.id} aria-posinset={i + 1} aria-setsize={items.length} style={{ top: `${i * rowHeight}px` }}>
              <Row item={item} state={item.state} sent={item.sent} />
            </li>
          );
        })}
      </ul>
    </div>
  );
}

/** Items are changed in place, so state and sent are properties that make the row render again. */
function Row({ item, state, sent }: { item: Item; state: State; sent: number }) {
  const [word, icon, tone] = states[state];
  const name = item.key.slice(item.batch.folder.length);
  const running = state === "waiting" || state === "sending" || state === "retrying";
  const size = sent > 0 && sent < item.file.size ? `${bytes(sent)} of ${bytes(item.file.size)}` : bytes(item.file.size);
  const act = (label: string, icon: IconNode, action: (item: Item) => void) => (
    <Button kind="quiet" icon={icon} label={`${label} ${visible(name)}`} onClick={() => action(item)} />
  );
  const explain = () =>
    openDialog(
      <Dialog title="The upload failed">
        <p>{visible(`${item.batch.bucket}/${item.key}`)}</p>
        <ErrorNotice error={item.error} />
      </Dialog>,
    );
  return (
    <>
      <Icon icon={icon} class={tone} />
      <div class="grow">
        <a href={href(["buckets", item.batch.bucket], { prefix: parentOf(item.key) })}>
          <Name value={name} />
        </a>
        <p class={state === "failed" ? "small bad" : "small muted tabular"}>
          {state === "failed" ? shortError(item.error) : `${size} · ${word}`}
        </p>
      </div>
      {state === "failed" && act("Show the error of", Info, explain)}
      {state === "failed" && item.retryable && act("Retry", RotateCw, queue.resume)}
      {running ? act("Pause", Pause, queue.pause) : state === "paused" && act("Resume", Play, queue.resume)}
      {(running || state === "paused" || state === "conflict") && act("Cancel", X, queue.cancel)}
    </>
  );
}
