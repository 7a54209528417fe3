// Routes follow "#", so the console works under any path. Object keys belong in the query.
import { signal } from "@preact/signals";

type Query = Record<string, string | undefined>;

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function parse() {
  const [path = "", ...query] = location.hash.slice(1).split("?");
  return { path: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query.join("?")) };
}

export const route = signal(parse());

// popstate fires as soon as a link changes the address. hashchange fires in a later task, and a
// response that arrives in between would navigate from the page that the user has left.
addEventListener("popstate", () => {
  route.value = parse();
});

/** Makes a link, such as href(["buckets", name], { prefix }). Empty parameters are omitted. */
export function href(path: string[], query: Query = {}): string {
  const pairs = Object.entries(query).flatMap(([name, value]) => (value ? `${name}=${encodeURIComponent(value)}` : []));
  return `#/${path.map(encodeURIComponent).join("/")}${pairs.length > 0 ? "?" : ""}${pairs.join("&")}`;
}

export function navigate(to: string, { replace = false } = {}): void {
  history[replace ? "replaceState" : "pushState"](null, "", to);
  route.value = parse();
}

/** Returns a query parameter, or "". A component that calls it renders again when the route changes. */
export const param = (name: string): string => route.value.query.get(name) ?? "";

/** Makes a link to the current page with some parameters changed. */
export const withParams = (changes: Query): string =>
  href(route.value.path, { ...Object.fromEntries(route.value.query), ...changes });

/** Changes query parameters, without a new entry in the browser's history. */
export const setParams = (changes: Query): void => navigate(withParams(changes), { replace: true });
