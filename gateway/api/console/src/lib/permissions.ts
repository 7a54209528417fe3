// What the signed-in user may do. The answers only shape the page: the server decides each request.
import { effect, type Signal, signal } from "@preact/signals";
import { admin } from "./admin";
import { user } from "./session";

/** "root" for the operations of the store's root user, or an IAM action with its resource. */
export type Permission =
  | "root"
  | {
      action: string;
      resource?: string;
      context?: Record<string, string[]>;
      /** Another resource on which the action is enough. */
      or?: string;
    };

interface Entry {
  refusal: Signal<string | undefined>;
  asked: number;
}

const maxAge = 30_000;
const entries = new Map<string, Entry>();
/** The server's limit for one request. */
const checksMax = 1000;
const batch: [Exclude<Permission, "root">, Entry][] = [];

async function ask(): Promise<void> {
  const asked = batch.splice(0, checksMax);
  if (batch.length > 0) setTimeout(ask);
  const Checks = asked.map(([p]) => ({ Action: p.action, Resource: p.resource, Context: p.context }));
  const answer = await admin<{ Results: { Allowed: boolean }[] }>("iam/CheckPermissions", { Checks }).catch(() => {});
  asked.forEach(([{ action, resource }, entry], i) => {
    // Without an answer the action is offered, and the server's response explains any refusal.
    const allowed = answer?.Results[i]?.Allowed ?? true;
    entry.refusal.value = allowed ? "" : `You need the permission ${action}${resource ? ` on ${resource}` : ""}.`;
  });
}

/**
 * Returns why the user lacks a permission: "" if it is granted, and undefined until the server has
 * answered. A component that calls it renders again when the answer arrives.
 */
export function useRefusal(permission: Permission | undefined): string | undefined {
  if (!permission || user().root) return "";
  if (permission === "root") return "Only the store's root user can do this.";
  const { or, ...first } = permission;
  if (or) return useRefusal(first) && useRefusal({ ...first, resource: or });
  const key = JSON.stringify(permission);
  const entry = entries.get(key) ?? { refusal: signal<string | undefined>(undefined), asked: 0 };
  entries.set(key, entry);
  if (Date.now() - entry.asked > maxAge) {
    entry.asked = Date.now();
    if (batch.push([permission, entry]) === 1) setTimeout(ask);
  }
  return entry.refusal.value;
}

/** Asks before an optional request, so that it does not appear as a denial in the audit log. */
export function refusalOf(permission: Permission): Promise<string> {
  return new Promise((resolve) => {
    const stop = effect(() => {
      const refusal = useRefusal(permission);
      if (refusal === undefined) return;
      resolve(refusal);
      queueMicrotask(() => stop());
    });
  });
}

export const isAllowed = async (permission: Permission): Promise<boolean> => (await refusalOf(permission)) === "";

/** Whether the user has any of the permissions, or none is needed. It is undefined until the server has answered. */
export function useAnyAllowed(permissions: Permission[] = []): boolean | undefined {
  const refusals = permissions.map(useRefusal);
  if (refusals.length === 0 || refusals.includes("")) return true;
  return refusals.includes(undefined) ? undefined : false;
}

/**
 * The permission for a button that creates something. A policy may allow only some names, such as
 * team-*, so this returns none if the user could create one of the things that exist.
 */
export function useCreatePermission(action: string, any: string, existing: string[] = []): Permission | undefined {
  const permission = { action, resource: any };
  if (!useRefusal(permission)) return undefined;
  const families = Map.groupBy(existing, (resource) => resource.replace(/[-_.][^/]*$/, ""));
  const samples = [...families.values()].slice(0, 200).map(([resource]) => ({ action, resource }));
  return samples.map(useRefusal).includes("") ? undefined : permission;
}
