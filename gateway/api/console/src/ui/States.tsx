// The loading, empty, error and no-permission states of pages and cards.
import { CircleAlert, CircleCheck, type IconNode, Info, Lock, RotateCw, SearchX, TriangleAlert } from "lucide";
import type { ComponentChildren } from "preact";
import { exactTime } from "../lib/format";
import { useStatus } from "../lib/health";
import { ApiError, isDenied, messageOf } from "../lib/http";
import type { Query } from "../lib/query";
import { Button } from "./Button";
import { type Commands, ShowCommand } from "./Command";
import { Icon } from "./Icon";

export type Tone = "good" | "info" | "warn" | "bad";

export const toneIcons: Record<Tone, IconNode> = {
  good: CircleCheck,
  info: Info,
  warn: TriangleAlert,
  bad: CircleAlert,
};

interface NoticeProps {
  tone?: Tone;
  title?: string;
  action?: ComponentChildren;
  children?: ComponentChildren;
}

export function Notice({ tone = "info", title, action, children }: NoticeProps) {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Icon icon={toneIcons[tone]} />
      <div class="notice-text">
        {title && <strong>{title}</strong>}
        {children}
      </div>
      {action}
    </div>
  );
}

/** S3's message for 503 names no cause. The status has it, for the users who may read that. */
function Outage() {
  const status = useStatus().data;
  if (!status) return <p>Too few of the store's nodes or disks may be up. If this lasts, tell its operator.</p>;
  const cause = status.problems?.find((problem) => problem.health === "unavailable");
  return cause ? (
    <p>
      The store is unavailable: {cause.message}. Go to{" "}
      {cause.code === "restore-unfinished" ? <a href="#/backups">Backups</a> : <a href="#/nodes">Nodes</a>}.
    </p>
  ) : null;
}

/** Shows an error with its code and request ID, or nothing if there is none. */
export function ErrorNotice({ error, retry, note }: { error: unknown; retry?: () => void; note?: string }) {
  if (error === undefined) return null;
  const api = error instanceof ApiError ? error : undefined;
  const action = retry && (
    <Button icon={RotateCw} onClick={retry}>
      Retry
    </Button>
  );
  return (
    <Notice tone="bad" action={action}>
      <p>{messageOf(error)}</p>
      {api?.code === "IndeterminateResult" && <p>The change may have taken effect. Check before you repeat it.</p>}
      {api?.code === "ServiceUnavailable" && <Outage />}
      {note && <p>{note}</p>}
      {api && (
        <p class="mono small muted">
          {api.code}
          {api.requestId && ` · request ${api.requestId}`}
        </p>
      )}
    </Notice>
  );
}

/** Placeholder rows. They appear only if loading takes longer than 200 ms. */
export function Skeleton({ rows = 5 }: { rows?: number }) {
  return (
    <div class="skeleton" role="status" aria-label="Loading" aria-busy="true">
      {Array.from({ length: rows }, (_, i) => (
        <div key={i} />
      ))}
    </div>
  );
}

interface EmptyProps {
  icon: IconNode;
  title: string;
  action?: ComponentChildren;
  command?: Commands;
  children?: ComponentChildren;
}

export function Empty({ icon, title, action, command, children }: EmptyProps) {
  return (
    <div class="empty">
      <span class="empty-icon">
        <Icon icon={icon} size={22} />
      </span>
      <strong>{title}</strong>
      {children && <p>{children}</p>}
      {action && <div class="row wrap">{action}</div>}
      {command && <ShowCommand command={command} />}
    </div>
  );
}

export function NoMatch({ clear }: { clear: () => void }) {
  return (
    <Empty icon={SearchX} title="Nothing matches the filter" action={<Button onClick={clear}>Clear filter</Button>} />
  );
}

/** reason names the action and the resource, as the server's 403 responses do. */
export function Denied({ reason }: { reason: string }) {
  return (
    <Empty icon={Lock} title="You do not have permission to see this">
      {reason}
    </Empty>
  );
}

interface LoadedProps<T> {
  query: Query<T>;
  /** The number of placeholder rows. */
  rows?: number;
  children: (data: T) => ComponentChildren;
}

/** Renders a query's data, or its loading, error or no-permission state. Old data is dimmed and dated. */
export function Loaded<T>({ query: { data, error, updated, reload }, rows, children }: LoadedProps<T>) {
  if (isDenied(error)) return <Denied reason={messageOf(error)} />;
  if (updated === undefined && error === undefined) return <Skeleton rows={rows} />;
  return (
    <>
      <ErrorNotice
        error={error}
        retry={reload}
        note={updated ? `Showing data from ${exactTime(updated)}.` : undefined}
      />
      {updated !== undefined && (
        <div class={error === undefined ? "loaded" : "loaded stale"}>{children(data as T)}</div>
      )}
    </>
  );
}
