// Finds a bucket's Iceberg tables in the catalog's objects, as minikv table ls does. docs/format.md has their layout.

import { parseAddress } from "../../lib/address";
import { findBucket } from "../../lib/buckets";
import { isDenied, isNotFound } from "../../lib/http";
import { s3 } from "../../lib/s3";
import { folderOf } from "../objects/keys";
import { inParallel } from "../objects/parallel";
import { type Entry, type ListRequest, listCurrent } from "../objects/store";
import { listOf, parseFields, textOf } from "./json";

const entriesFolder = ".iceberg/entries/";
const namespaceRecord = ".iceberg/namespace";
const entryBytesMax = 8 << 10;
const requestsInParallel = 6;
const tableDirectory = /.-([\da-f]{32}|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})\/$/i;

export interface TableEntry {
  /** The key of the entry. */
  key: string;
  /** The prefix of the namespace, with a final slash. */
  namespace: string;
  /** The levels of the namespace and the table's own name, with slashes, because names can have periods. */
  name: string;
  changed: number;
  kind?: "table" | "view";
  uuid: string;
  /** The key of the current metadata file. */
  metadata: string;
  /** The prefixes below which the table has files. The first is its location. */
  folders: string[];
  /** Why the entry could not be read. */
  problem?: string;
}

export interface Catalog {
  tables: TableEntry[];
  /** Whether the search has ended at its limit of requests. */
  cut: boolean;
  /** The folders that the user may not list. */
  denied: string[];
}

function parseEntryKey(key: string): { namespace: string; name: string } | undefined {
  const at = key.indexOf(`/${entriesFolder}`) + 1;
  const [namespace, own] = [key.slice(0, at), key.slice(at + entriesFolder.length)];
  return at > 0 && /^[^./][^/]*$/.test(own) ? { namespace, name: namespace + own } : undefined;
}

/** Reads a table's location, which writers put near the top of the metadata file. It returns "" if that fails. */
async function readLocation(bucket: string, key: string, signal?: AbortSignal): Promise<string> {
  const head = await s3({ bucket, key, headers: { Range: "bytes=0-4095" }, signal }).then(
    (response) => response.text(),
    () => "",
  );
  const [field = ""] = /"location"\s*:\s*"([^"\\]|\\.)*"/.exec(head) ?? [];
  const { bucket: owner, key: path } = parseAddress(
    textOf(parseFields(`{${field}}`)?.location).replace(/^s3[an]:/, "s3:"),
  );
  return owner === bucket && path ? path.replace(/\/*$/, "/") : "";
}

async function readEntry(bucket: string, { key, size, modified }: Entry, signal?: AbortSignal): Promise<TableEntry> {
  const names = parseEntryKey(key) ?? { namespace: "", name: key };
  const table: TableEntry = { key, ...names, changed: modified, uuid: "", metadata: "", folders: [] };
  const damaged = { ...table, problem: "Its entry is damaged." };
  if (size > entryBytesMax) return damaged;
  try {
    const fields = parseFields(await (await s3({ bucket, key, signal })).text());
    const metadata = textOf(fields?.metadata);
    if (!metadata || (fields?.type !== "table" && fields?.type !== "view")) return damaged;
    const parent = folderOf(metadata).replace(/\/metadata\/$/, "/") || metadata;
    // With write.metadata.path, the metadata file is not in the table's location.
    const home = tableDirectory.test(parent) ? parent : (await readLocation(bucket, metadata, signal)) || parent;
    const own = home === parent ? [home] : [home, folderOf(metadata) || metadata];
    // The entry also lists the table directories above the table's own, which hold other data too.
    const others = [...listOf(fields.directories), ...listOf(fields["other-directories"])].map(textOf);
    const folders = [...own, ...others.filter((folder) => !own.some((path) => path.startsWith(folder)))];
    return { ...table, kind: fields.type, uuid: textOf(fields.uuid), metadata, folders };
  } catch (error) {
    if (isDenied(error)) return { ...table, problem: "You may not read its entry." };
    if (isNotFound(error)) return { ...table, problem: "It has just been dropped." };
    throw error;
  }
}

/** Returns the length of the longest prefix that a text shares with one of the paths. */
function closeness(text: string, paths: string[]): number {
  const shared = (path: string) => {
    let length = 0;
    while (length < text.length && text[length] === path[length]) length++;
    return length;
  };
  return paths.reduce((longest, path) => Math.max(longest, shared(path)), 0);
}

export interface Limits {
  /** The folders that may be examined, and the entries that may be read. */
  folders: number;
  entries: number;
  /** Keys or prefixes whose tables are looked for first. */
  near?: string[];
}

class Search {
  readonly entries: Entry[] = [];
  readonly denied: string[] = [];
  cut = false;

  constructor(
    private readonly bucket: string,
    private readonly limits: Limits,
    private readonly signal?: AbortSignal,
  ) {}

  /** Returns the closest items that a limit allows. */
  closest<T>(items: T[], limit: number, textOf: (item: T) => string): T[] {
    this.cut ||= items.length > limit;
    const near = this.limits.near ?? [];
    const ranked = items.map((item) => ({ item, rank: closeness(textOf(item), near) }));
    return ranked
      .sort((a, b) => b.rank - a.rank)
      .slice(0, limit)
      .map(({ item }) => item);
  }

  private async list(request: Pick<ListRequest, "prefix" | "delimiter">): Promise<Entry[]> {
    const pagesMax = 10;
    const all: Entry[] = [];
    try {
      for (let pages = 0, after = ""; pages < pagesMax; pages++) {
        const page = await listCurrent({ ...request, bucket: this.bucket, after, signal: this.signal });
        all.push(...page.entries);
        if (!page.truncated) return all;
        after = page.last;
      }
      this.cut = true;
    } catch (error) {
      if (!isDenied(error)) throw error;
      this.denied.push(request.prefix.replace(/\.iceberg\/$/, ""));
    }
    return all;
  }

  /** Returns the subfolders that can be namespaces, without those that are named like a table's directory. */
  async children(prefix: string): Promise<string[]> {
    const folders = (await this.list({ prefix, delimiter: "/" })).filter((entry) => entry.kind === "folder");
    const canBeNamespace = (key: string) => key[prefix.length] !== "." && !(prefix && tableDirectory.test(key));
    return folders.map(({ key }) => key).filter(canBeNamespace);
  }

  /** Collects the entries of a folder, and returns its children if it is a namespace. */
  private async visit(folder: string): Promise<string[]> {
    const objects = await this.list({ prefix: `${folder}.iceberg/` });
    // A rename leaves an empty entry.
    const entries = objects.filter(({ key, size }) => size > 0 && parseEntryKey(key));
    this.entries.push(...entries);
    const isNamespace = entries.length > 0 || objects.some(({ key }) => key === folder + namespaceRecord);
    return isNamespace ? this.children(folder) : [];
  }

  /** Visits the namespaces level by level. Each level gets the whole limit, so that other folders cannot use it up. */
  async descend(folders: string[]): Promise<void> {
    const below: string[] = [];
    const chosen = this.closest(folders, this.limits.folders, (folder) => folder);
    await inParallel(chosen, requestsInParallel, async (folder) => void below.push(...(await this.visit(folder))));
    if (below.length > 0) await this.descend(below);
  }
}

export async function findTables(bucket: string, limits: Limits, signal?: AbortSignal): Promise<Catalog> {
  const search = new Search(bucket, limits, signal);
  const rights = await findBucket(bucket, signal);
  const own = rights?.List ? [] : (rights?.Prefixes ?? []).filter(({ List, Prefix }) => List && Prefix.endsWith("/"));
  if (own.length > 0) search.denied.push("");
  await search.descend(own.length > 0 ? own.map(({ Prefix }) => Prefix) : await search.children(""));
  const distinct = [...new Map(search.entries.map((entry) => [entry.key, entry])).values()];
  const chosen = search.closest(distinct, limits.entries, ({ key }) => key.replace(entriesFolder, ""));
  const tables: TableEntry[] = [];
  await inParallel(
    chosen,
    requestsInParallel,
    async (entry) => void tables.push(await readEntry(bucket, entry, signal)),
  );
  tables.sort((a, b) => a.name.localeCompare(b.name));
  return { tables, cut: search.cut, denied: search.denied };
}

/** Whether a table depends on one of the keys, or on a key below one of the prefixes. */
export function dependsOn(table: TableEntry, keys: string[], prefixes: string[]): boolean {
  const records = [table.key, table.namespace + namespaceRecord];
  const isInside = (path: string) => table.folders.some((folder) => path.startsWith(folder));
  const covers = (prefix: string) => [...records, ...table.folders].some((path) => path.startsWith(prefix));
  return keys.some((key) => records.includes(key) || isInside(key)) || prefixes.some((p) => covers(p) || isInside(p));
}
