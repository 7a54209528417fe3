// Reads the audit log from its bucket. Gateways store it as objects named PREFIX/YYYY/MM/DD/HHMMSS-ID.jsonl.
import { s3, s3XML } from "../../lib/s3";
import { text, texts } from "../../lib/xml";

export interface AuditRecord {
  time: string;
  request_id?: string;
  operation?: string;
  action?: string;
  bucket?: string;
  key?: string;
  resource?: string;
  caller?: string;
  access_key?: string;
  address?: string;
  status?: number;
  code?: string;
  allowed?: boolean;
  by?: string;
  policy?: string;
  sid?: string;
}

/** A record is in an object that was delivered up to this many milliseconds after it. */
const deliveryLag = 3600_000;

/** Lists the objects that may have the records of one day (UTC) up to a time of that day, the newest first. */
async function auditObjects(target: string, until: Date, signal: AbortSignal): Promise<string[]> {
  const [delivered, day] = [new Date(until.getTime() + deliveryLag), until.toISOString().slice(0, 10)];
  const late = await deliveredUntil(target, delivered, signal);
  if (delivered.toISOString().startsWith(day)) return late;
  return [...late, ...(await deliveredUntil(target, new Date(`${day}T23:59:59Z`), signal))];
}

/** Lists the objects that were delivered on one day (UTC) up to a time of that day, the newest first. */
async function deliveredUntil(target: string, until: Date, signal: AbortSignal): Promise<string[]> {
  const [bucket = "", ...rest] = target.split("/");
  const iso = until.toISOString();
  const prefix = `${rest.join("/")}${iso.slice(0, 10).replaceAll("-", "/")}/`;
  const end = `${prefix}${iso.slice(11, 19).replaceAll(":", "")}~`;
  const keys: string[] = [];
  for (let token: string | undefined; ;) {
    const page = await s3XML({ bucket, query: { "list-type": 2, prefix, "continuation-token": token }, signal });
    keys.push(...texts(page, "Contents", "Key"));
    token = text(page, "NextContinuationToken");
    if (!token || (keys.at(-1) ?? "") > end) return keys.filter((key) => key < end).reverse();
  }
}

export interface AuditPage {
  records: AuditRecord[];
  /** How many records were read, and the time of the oldest. */
  scanned: number;
  oldest?: string;
  unreadable: number;
  /** Whether the day has older objects than those that were read. */
  more: boolean;
}

/** Reads objects until enough records match, or until a limit of objects, and returns the newest first. */
export async function readAudit(
  target: string,
  until: Date,
  match: (r: AuditRecord) => boolean,
  depth: number,
  signal: AbortSignal,
): Promise<AuditPage> {
  const bucket = target.split("/")[0];
  const keys = await auditObjects(target, until, signal);
  const page: AuditPage = { records: [], scanned: 0, unreadable: 0, more: false };
  let read = 0;
  while (read < keys.length && read < 150 * depth && page.records.length < 200 * depth) {
    const batch = keys.slice(read, read + 3);
    read += batch.length;
    const bodies = await Promise.all(batch.map(async (key) => (await s3({ bucket, key, signal })).text()));
    for (const line of bodies.flatMap((body) => body.split("\n")).filter(Boolean)) {
      try {
        const record = JSON.parse(line) as AuditRecord;
        new Date(record.time).toISOString(); // throws unless the time is valid
        if (Date.parse(record.time) >= until.getTime() + 1000) continue; // Until has whole seconds.
        page.scanned++;
        if (!page.oldest || record.time < page.oldest) page.oldest = record.time;
        if (match(record)) page.records.push(record);
      } catch {
        page.unreadable++;
      }
    }
  }
  page.records.sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  return { ...page, more: read < keys.length };
}

const reads = [
  /^(\w+[:/])?(Get|List|Head|Check|Simulate|Describe)/,
  /^(admin:)?(get|head|range|find|zip|console-ticket|status|settings|top|trace|log|watch|metrics|replicate\/(verify|wait))$/,
  /\/(list|status|show|history|levels|plan|jobs|deleted|diff|changes|stat|usage|targets|find|zip|mark|losses)$/,
  /^(admin|MinIOAdmin):\w*(Info|info|Status|Trace|Log|Prometheus)$/,
];

/** Whether an operation of any API changes nothing. */
export const isReading = (operation: string): boolean => reads.some((names) => names.test(operation));
