// Warns before a change renames, deletes or expires the files of Iceberg tables.

import { count, plural } from "../../lib/format";
import { isAborted } from "../../lib/http";
import { useQuery } from "../../lib/query";
import { session } from "../../lib/session";
import { Impact } from "../../ui/Impact";
import { Name } from "../../ui/Values";
import { useDebounced } from "../access/useDebounced";
import { type Catalog, dependsOn, findTables } from "./catalog";

/** These bound the requests that a dialog makes before the user has decided. */
const limits = { folders: 300, entries: 300 };
const nearMax = 100;
const namesMax = 3;

export interface Paths {
  keys: string[];
  prefixes: string[];
}

async function look(bucket: string, near: string[], signal?: AbortSignal): Promise<Catalog & { failed?: boolean }> {
  const none = { tables: [], cut: false, denied: [] };
  if (!session().iceberg) return none;
  return findTables(bucket, { ...limits, near }, signal).catch((error: unknown) => {
    if (isAborted(error)) throw error;
    return { ...none, failed: true };
  });
}

/** paths is undefined while the form removes nothing. The search prefers the tables near them. */
export function useTableWarning(bucket: string, paths: Paths | undefined) {
  const near = [...(paths?.prefixes ?? []), ...(paths?.keys ?? [])].slice(0, nearMax);
  const search = (signal?: AbortSignal) => look(bucket, near, signal);
  const wanted = paths !== undefined;
  const settled = useDebounced(JSON.stringify(near)) === JSON.stringify(near);
  const load = async (signal: AbortSignal) => (wanted && settled ? search(signal) : undefined);
  const shown = useQuery(load, [bucket, wanted, settled, near], { manual: true }).data;
  const affectedIn = (catalog?: Catalog) =>
    (paths && catalog?.tables.filter((table) => dependsOn(table, paths.keys, paths.prefixes))) ?? [];
  const affected = affectedIn(shown);
  const isHidden = shown?.tables.some(({ problem }) => problem || shown.denied.length > 0);
  const isUnsure = shown?.failed || shown?.cut || isHidden;

  const impact = (affected.length > 0 || isUnsure) && (
    <Impact
      tone={affected.length > 0 ? "bad" : "info"}
      accept={affected.length > 0 && `Break ${plural(affected.length, "table")}`}
    >
      {affected.length > 0 && (
        <>
          <p>
            <strong>This can break {plural(affected.length, "Iceberg table")}.</strong> A table finds its files by their
            keys. Rename, drop and clean up tables with an engine.
          </p>
          <ul class="affected mono small">
            {affected.slice(0, namesMax).map(({ key, name }) => (
              <li key={key}>
                <Name value={name} />
              </li>
            ))}
            {affected.length > namesMax && <li>and {count(affected.length - namesMax)} more</li>}
          </ul>
        </>
      )}
      {isUnsure && <p>The console could not search the whole bucket for Iceberg tables that use these files.</p>}
    </Impact>
  );

  /** Throws if the form was submitted before it could warn. */
  const confirmed = async () => {
    if (wanted && !shown && affectedIn(await search()).length > 0) {
      throw new Error("Nothing was changed yet. Read the warning, and submit again.");
    }
  };
  return { impact, confirmed };
}
