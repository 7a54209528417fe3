import { admin } from "../../lib/admin";
import { bytes, plural, visible } from "../../lib/format";
import { isDenied, messageOf } from "../../lib/http";
import { useQuery } from "../../lib/query";
import { useDebounced } from "../access/useDebounced";
import type { FindRequest, Step } from "../objects/find";

/** Counts and names the objects that a change applies to. A large bucket gets a lower bound, from one step of a search. */
export function Affected({ label, ...typed }: FindRequest & { label: string }) {
  const request = useDebounced(typed);
  const { data, error } = useQuery(
    (signal) => admin<Step>("objects/find", { ...request, sort: "oldest", limit: 3 }, signal),
    [request],
    { manual: true },
  );
  const result = () => {
    if (error !== undefined)
      return `unknown. ${isDenied(error) ? "You may not list these objects." : messageOf(error)}`;
    if (!data || JSON.stringify(request) !== JSON.stringify(typed)) return "counting…";
    const { matched, matched_bytes, cursor, scanned, objects = [] } = data;
    if (matched === 0) return cursor ? `none of the first ${plural(scanned, "object")}.` : "no objects.";
    const examples = `${matched > objects.length ? ", such as" : ":"} ${objects.map(({ key }) => visible(key)).join(", ")}`;
    return (
      <>
        <strong>
          {cursor && "at least "}
          {plural(matched, "object")}
        </strong>{" "}
        ({bytes(matched_bytes)}){examples}
      </>
    );
  };
  return (
    <p>
      {label}: {result()}
    </p>
  );
}
