// What the URL says about the list: its folder, filter, order and search.

import { parseBytes } from "../../../lib/format";
import { href, param } from "../../../lib/router";
import { aliasOf } from "../../history/state";
import { type FindRequest, type Order, orders } from "../find";
import { folderOf } from "../keys";

/** The fields of the search form, as typed. */
export const searchFields = ["name", "larger", "smaller", "after", "before"] as const;

export type SearchFields = Record<(typeof searchFields)[number], string>;

export interface View {
  bucket: string;
  folder: string;
  /** The start of the names to show. */
  filter: string;
  order: Order;
  withDeleted: boolean;
  /** Whether to show only the objects that soft delete keeps. */
  kept: boolean;
  /** The past moment to show, or "". */
  at: string;
  /** Whether to show tiles instead of rows. */
  gallery: boolean;
  /** Set while the search form is open. */
  search?: SearchFields;
}

export function currentView(bucket: string): View {
  const folder = folderOf(param("prefix"));
  const fields = Object.fromEntries(searchFields.map((name) => [name, param(name)])) as SearchFields;
  return {
    bucket,
    folder,
    filter: param("prefix").slice(folder.length) + param("filter"),
    order: Object.hasOwn(orders, param("sort")) ? (param("sort") as Order) : "key",
    withDeleted: param("deleted") !== "",
    kept: param("kept") !== "",
    at: param("at"),
    gallery: param("gallery") !== "",
    search: param("search") ? fields : undefined,
  };
}

/** The bucket or alias that has the objects of a view. */
export const sourceOf = ({ bucket, at }: View): string => (at ? aliasOf(bucket, at) : bucket);

/** A link to another folder, which keeps whether deleted objects or a past moment are shown. */
export function folderHref({ bucket, withDeleted, kept, at, gallery }: View, prefix: string): string {
  return href(["buckets", bucket], {
    prefix,
    deleted: withDeleted ? "1" : undefined,
    kept: kept ? "1" : undefined,
    at,
    before: at && param("before"),
    gallery: gallery ? "1" : undefined,
  });
}

/** The start of a day in the user's time zone. */
function startOf(day: string): string | undefined {
  const date = new Date(`${day}T00:00`);
  if (day && Number.isNaN(date.getTime())) throw new Error(`"${day}" is not a date. Write it like 2026-01-31.`);
  return day ? date.toISOString() : undefined;
}

/** Throws if a field is invalid. */
export function searchRequest({ bucket, folder, order }: View, fields: SearchFields): FindRequest {
  return {
    bucket,
    prefix: folder,
    name: fields.name.trim() || undefined,
    min_size: fields.larger ? parseBytes(fields.larger) : undefined,
    max_size: fields.smaller ? parseBytes(fields.smaller) : undefined,
    modified_after: startOf(fields.after),
    modified_before: startOf(fields.before),
    sort: order,
  };
}
