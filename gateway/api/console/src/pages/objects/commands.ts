// The shell commands that do what the actions on objects do.

import { aws, type Flags, minikv, quote } from "../../lib/command";
import type { Pair } from "../../ui/Field";
import { objectsOf, type Selection } from "./bulk/selection";
import { destinationOf, goesIntoSubfolder, type Transfer } from "./bulk/transfer";
import type { FindRequest } from "./find";
import { fromHeader } from "./headers";
import { folderOf, nameOf } from "./keys";
import type { ObjectRef } from "./store";

export const s3URI = (bucket: string, key: string): string => `s3://${bucket}/${key}`;

export function objectCommand(operation: string, { bucket, key, versionId }: ObjectRef, flags: Flags = {}): string {
  return aws(["s3api", operation], { bucket, key, "version-id": versionId, ...flags });
}

/** A file in the current directory, whatever the key is. */
export function localName(key: string): string {
  const name = nameOf(key).replace("/", "");
  return `./${/^\.{0,2}$/.test(name) ? "download" : name}`;
}

export const downloadCommand = (object: ObjectRef): string =>
  `${objectCommand("get-object", object)} ${quote(localName(object.key))}`;

export function zipCommand(selection: Selection, name: string): string {
  const { bucket, folder, prefixes } = selection;
  // minikv zip takes keys and whole folders.
  const partial = prefixes.find((prefix) => prefix !== folderOf(prefix));
  if (partial !== undefined) {
    const fetch = aws(["s3", "cp", s3URI(bucket, folder), "selection"], recursive(partial, folder));
    return `${fetch} && (cd selection && zip -r ${quote(`../${name}`)} .)`;
  }
  const sources = [...objectsOf(selection).map(({ key }) => key), ...prefixes].map((key) => `${bucket}/${key}`);
  return minikv(["zip", ...sources], { output: `./${name}`, base: folder || undefined });
}

export function uploadCommand(bucket: string, folder: string, kind: "files" | "folder"): string {
  if (kind === "files") return aws(["s3", "cp", "FILE", s3URI(bucket, folder)]);
  return aws(["s3", "cp", "FOLDER", s3URI(bucket, `${folder}FOLDER/`)], { recursive: true });
}

export function listCommand(bucket: string, prefix: string, withDeleted: boolean): string {
  if (!withDeleted) return aws(["s3", "ls", s3URI(bucket, prefix)]);
  return aws(["s3api", "list-object-versions"], { bucket, prefix: prefix || undefined, delimiter: "/" });
}

export function findCommand(request: FindRequest): string {
  return minikv(["find", `${request.bucket}/${request.prefix}`], {
    name: request.name,
    "min-size": request.min_size,
    "max-size": request.max_size,
    after: request.modified_after,
    before: request.modified_before,
    sort: request.sort === "key" ? undefined : request.sort,
    shallow: request.shallow,
    sum: request.sum_only,
  });
}

/** aws s3 works on whole folders, so a prefix that ends inside a name becomes a pattern. */
function recursive(prefix: string, folder = folderOf(prefix)): Flags {
  const start = prefix.slice(folder.length).replace(/[*?[]/g, "[$&]");
  return start ? { recursive: true, exclude: "*", include: `${start}*` } : { recursive: true };
}

export function transferCommands(selection: Selection, transfer: Transfer): string[] {
  if (goesIntoSubfolder(selection, transfer)) return ["# No command transfers a folder into its own subfolder."];
  const command = (key: string, flags?: Flags) => {
    const ends = [s3URI(selection.bucket, key), s3URI(transfer.bucket, destinationOf(transfer, key))];
    // aws s3 mv would take an object out of its KMS key.
    return transfer.move ? minikv(["mv", ...ends], flags) : aws(["s3", "cp", ...ends], flags);
  };
  return [
    ...objectsOf(selection).map(({ key }) => command(key)),
    ...selection.prefixes.map((prefix) => command(folderOf(prefix), recursive(prefix))),
  ];
}

export function deleteCommands(selection: Selection): string[] {
  const { bucket, prefixes } = selection;
  return [
    ...objectsOf(selection).map(({ key }) => objectCommand("delete-object", { bucket, key })),
    ...prefixes.map((prefix) => aws(["s3", "rm", s3URI(bucket, folderOf(prefix))], recursive(prefix))),
  ];
}

/** A JMESPath literal. */
const literal = (value: unknown) => `\`${JSON.stringify(value).replaceAll("`", "\\u0060")}\``;

/**
 * A loop that runs a command for each result of a listing. The result is in $object, as JSON, which
 * keeps any key intact.
 */
function forEachListed(listing: string, bucket: string, prefix: string, query: string, command: string) {
  const flags = { bucket, prefix: prefix || undefined, query: `${query} | [*].[to_string(@)]`, output: "text" };
  return `${aws(["s3api", listing], flags)} | grep '^{' | while read -r object; do ${command}; done`;
}

/** Deletes, for good, those of the selection's versions or delete markers that a filter leaves. */
function versionCommands({ bucket, entries, prefixes }: Selection, among: string, filter: string, flags: Flags) {
  const remove = `${aws(["s3api", "delete-object"], { bucket, ...flags })} --cli-input-json "$object"`;
  const loop = (prefix: string, condition: string) => {
    const query = `${among} | [${condition ? `?${condition}` : "*"}].{Key: Key, VersionId: VersionId}`;
    return forEachListed("list-object-versions", bucket, prefix, query, remove);
  };
  return [...entries.map(({ key }) => loop(key, `Key == ${literal(key)}`)), ...prefixes.map((p) => loop(p, filter))];
}

export const purgeCommands = (selection: Selection, bypass: boolean): string[] =>
  versionCommands(selection, "[Versions, DeleteMarkers][]", "", { "bypass-governance-retention": bypass });

export function undeleteCommands(selection: Selection, since: number): string[] {
  const markers = selection.entries.filter(
    (entry) => entry.kind === "marker" && entry.versionId && entry.modified >= since,
  );
  const recent = since ? ` && LastModified >= ${literal(new Date(since).toISOString().slice(0, 19))}` : "";
  return [
    ...markers.map(({ key, versionId }) =>
      objectCommand("delete-object", { bucket: selection.bucket, key, versionId }),
    ),
    ...versionCommands({ ...selection, entries: [] }, "DeleteMarkers", `IsLatest${recent}`, {}),
  ];
}

const tagSet = (tags: Pair[]) => tags.map(([Key, Value]) => ({ Key, Value }));

export const tagFlags = (tags: Pair[]): Flags => ({ tagging: { TagSet: tagSet(tags) } });

export function tagCommands(selection: Selection, tags: Pair[], keepOthers: boolean): string[] {
  const { bucket, prefixes } = selection;
  const forObject = (operation: string, flags: Flags) =>
    `${aws(["s3api", operation], { bucket, ...flags })} --cli-input-json "$object"`;
  const others = `TagSet[?!contains(${literal(tags.map(([name]) => name))}, Key)]`;
  const merged = forObject("get-object-tagging", {
    query: `{TagSet: [${others}, ${literal(tagSet(tags))}][]}`,
    output: "json",
  });
  const put = keepOthers
    ? `${forObject("put-object-tagging", {})} --tagging "$(${merged})"`
    : forObject("put-object-tagging", tagFlags(tags));
  const objects = objectsOf(selection).map(({ key }) => quote(JSON.stringify({ Key: key })));
  return [
    ...(objects.length > 0 ? [`for object in ${objects.join(" ")}; do ${put}; done`] : []),
    ...prefixes.map((prefix) => forEachListed("list-objects-v2", bucket, prefix, "Contents[*].{Key: Key}", put)),
  ];
}

const flagNames: Record<string, string> = { "server-side-encryption-aws-kms-key-id": "ssekms-key-id" };

/** The flags of aws s3api that send these request headers. */
export function headerFlags(headers: Record<string, string>): Flags {
  const flags: Flags = {};
  const metadata: Record<string, string> = {};
  for (const [header, value] of Object.entries(headers)) {
    const name = header.toLowerCase().replace(/^x-amz-/, "");
    if (name.startsWith("meta-")) metadata[name.slice(5)] = value;
    else flags[flagNames[name] ?? name] = fromHeader(value);
  }
  return Object.keys(metadata).length > 0 ? { ...flags, metadata } : flags;
}

/** Copies an object, or one of its versions, onto its own key. */
export function copyCommand({ bucket, key, versionId }: ObjectRef, headers: Record<string, string>): string {
  const from = `${bucket}/${key}${versionId ? `?versionId=${versionId}` : ""}`;
  return objectCommand("copy-object", { bucket, key }, { "copy-source": from, ...headerFlags(headers) });
}
