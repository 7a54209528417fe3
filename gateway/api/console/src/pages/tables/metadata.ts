// What the console shows of the metadata file of a table or view.

import { bytes } from "../../lib/format";
import { isNotFound } from "../../lib/http";
import { s3 } from "../../lib/s3";
import type { TableEntry } from "./catalog";
import { type Fields, fieldsOf, listOf, parseFields, textOf, timeOf } from "./json";

/** The catalog's limits. */
const metadataBytesMax = 32 << 20;
const depthMax = 128;

export interface SchemaColumn {
  id: string;
  /** With the names of its parents, joined with periods. */
  name: string;
  type: string;
  required: boolean;
  doc: string;
}

export interface Snapshot {
  id: string;
  time?: number;
  operation: string;
  rows: string;
  /** The branches and tags that point to it. */
  refs: string[];
}

export interface Metadata {
  format: string;
  location: string;
  columns: SchemaColumn[];
  partitions: string[];
  /** The newest comes first. */
  snapshots: Snapshot[];
  /** Of a view: the dialects and their SQL. */
  queries: [string, string][];
  properties: [string, string][];
}

/** A list has the child "element", and a map has "key" and "value". */
function childrenOf(type: Fields): Fields[] {
  const child = (name: string) => ({
    name,
    id: type[`${name}-id`],
    type: type[name],
    required: name === "key" || type[`${name}-required`],
  });
  if (type.type === "list") return [child("element")];
  if (type.type === "map") return [child("key"), child("value")];
  return listOf(type.fields).map(fieldsOf);
}

function columnsOf(type: Fields, parents: string[] = []): SchemaColumn[] {
  if (parents.length > depthMax) return [];
  return childrenOf(type).flatMap((field) => {
    const [path, nested] = [[...parents, textOf(field.name)], fieldsOf(field.type)];
    const own = {
      id: textOf(field.id),
      name: path.join("."),
      type: textOf(field.type) || textOf(nested.type),
      required: field.required === true,
      doc: textOf(field.doc),
    };
    return [own, ...columnsOf(nested, path)];
  });
}

function elementOf(list: unknown, idField: string, id: unknown): Fields | undefined {
  return listOf(list)
    .map(fieldsOf)
    .find((element) => element[idField] === id);
}

function partitionsOf(file: Fields, columns: SchemaColumn[]): string[] {
  const spec = elementOf(file["partition-specs"], "spec-id", file["default-spec-id"]);
  const fields = listOf(spec?.fields ?? file["partition-spec"]).map(fieldsOf);
  return fields
    .filter(({ transform }) => transform !== "void")
    .map((field) => {
      const source = columns.find(({ id }) => id === textOf(field["source-id"]))?.name ?? textOf(field.name);
      return field.transform === "identity" ? source : `${textOf(field.transform)}(${source})`;
    });
}

function snapshotsOf(file: Fields): Snapshot[] {
  const main = { "snapshot-id": file["current-snapshot-id"] };
  const refs = Map.groupBy(Object.entries({ main, ...fieldsOf(file.refs) }), ([, ref]) =>
    textOf(fieldsOf(ref)["snapshot-id"]),
  );
  const snapshots = listOf(file.snapshots).map((value) => {
    const snapshot = fieldsOf(value);
    const [id, summary] = [textOf(snapshot["snapshot-id"]), fieldsOf(snapshot.summary)];
    return {
      id,
      time: timeOf(snapshot["timestamp-ms"]),
      operation: textOf(summary.operation),
      rows: textOf(summary["total-records"]),
      refs: refs.get(id)?.map(([name]) => name) ?? [],
    };
  });
  return snapshots.reverse().sort((a, b) => (b.time ?? 0) - (a.time ?? 0));
}

function describe(file: Fields): Metadata {
  const version = elementOf(file.versions, "version-id", file["current-version-id"]);
  const schemaID = version?.["schema-id"] ?? file["current-schema-id"];
  const columns = columnsOf(elementOf(file.schemas, "schema-id", schemaID) ?? fieldsOf(file.schema));
  const queries = listOf(version?.representations).map(fieldsOf);
  return {
    format: textOf(file["format-version"]),
    location: textOf(file.location),
    columns,
    partitions: partitionsOf(file, columns),
    snapshots: snapshotsOf(file),
    queries: queries.map(({ dialect, sql }) => [textOf(dialect), textOf(sql)]),
    properties: Object.entries(fieldsOf(file.properties)).map(([name, value]) => [name, textOf(value)]),
  };
}

export async function loadMetadata(bucket: string, table: TableEntry, signal: AbortSignal): Promise<Metadata> {
  const damaged = (why: string) =>
    new Error(`Engines cannot load this ${table.kind}, because its metadata file ${why}.`);
  const response = await s3({ bucket, key: table.metadata, signal }).catch((error: unknown) => {
    throw isNotFound(error) ? damaged("was deleted or renamed") : error;
  });
  if (Number(response.headers.get("Content-Length")) > metadataBytesMax) {
    await response.body?.cancel();
    throw damaged(`has more than ${bytes(metadataBytesMax)}`);
  }
  const file = parseFields(await response.text());
  const uuid = textOf(file?.[`${table.kind}-uuid`]);
  if (!file || uuid.toLowerCase() !== table.uuid.toLowerCase()) throw damaged("is damaged, or belongs to another one");
  return describe(file);
}
