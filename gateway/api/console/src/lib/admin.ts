// The admin API (/admin/v1/), with the signed-in user's rights.
import { ApiError, isAborted, jsonBody, networkError, post, request } from "./http";
import type { Operations } from "./ops.gen";

/** Calls an operation whose types are not generated, such as "iam/ListUsers". */
export const admin = <T>(name: string, body: object = {}, signal?: AbortSignal): Promise<T> =>
  post<T>(`api/${name}`, body, signal);

/** Calls an operation of the Go package internal/ops. */
export const op = <N extends keyof Operations>(
  name: N,
  body: Partial<Operations[N]["request"]> = {},
  signal?: AbortSignal,
): Promise<Operations[N]["response"]> => admin(name, body, signal);

/** Collects the items of all pages of an IAM-style listing. */
export async function allPages<T>(name: string, field: string, body: object = {}, signal?: AbortSignal): Promise<T[]> {
  const items: T[] = [];
  for (let Marker: unknown; ;) {
    const page = await admin<Record<string, unknown>>(name, { ...body, Marker }, signal);
    items.push(...((page[field] ?? []) as T[]));
    if (!page.IsTruncated) return items;
    Marker = page.Marker;
  }
}

/** Runs a long operation: passes each event to onEvent, and returns the result. */
export async function stream<Event, Result = unknown>(
  name: string,
  body: object,
  onEvent: (event: Event) => void,
  signal?: AbortSignal,
): Promise<Result> {
  const response = await request(`api/${name}`, jsonBody(body, signal));
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; reader;) {
    const { value, done } = await reader.read().catch((error: unknown) => {
      throw isAborted(error) ? error : networkError();
    });
    if (done) break;
    const lines = (rest + value).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines.filter(Boolean)) {
      const m = JSON.parse(line) as { event?: Event; result?: Result; error?: ApiError };
      if (m.error) throw new ApiError(m.error.status, m.error.code, m.error.message);
      if ("result" in m) return m.result as Result;
      if (m.event !== undefined) onEvent(m.event);
    }
  }
  throw networkError();
}
