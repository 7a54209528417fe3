// What a bucket's policy and ACL give to everyone. The reading errs on the side of warning: it does
// not evaluate conditions or Deny statements, and only reports that there are some.
import { isAllowed } from "../../lib/permissions";
import { many, principalsOf, type Statement, statementsOf } from "../access/policy";
import * as docs from "./documents";

export interface AccessRules {
  policy?: string;
  acl?: docs.ACL;
  block?: Record<string, boolean>;
  ownership?: string;
}

/** Loads those of the rules that the user may read. */
export async function loadAccessRules(bucket: string, signal: AbortSignal): Promise<AccessRules> {
  const load = async <T>(setting: docs.Setting<T>) =>
    (await isAllowed(docs.mayRead(setting, bucket))) ? setting.load(bucket, signal) : undefined;
  const [policy, acl, block, owners] = await Promise.all([
    load(docs.policy),
    load(docs.acl),
    load(docs.accessBlock),
    load(docs.ownership),
  ]);
  return { policy, acl, block, ownership: owners?.Rules[0]?.ObjectOwnership };
}

/** For each right: the actions on objects, the actions on the bucket, and the ACL permission that give it. */
const rights = {
  list: ["", "ListBucket ListBucketVersions", "READ"],
  download: ["GetObject GetObjectVersion", "", ""],
  upload: ["PutObject", "", "WRITE"],
  delete: ["DeleteObject DeleteObjectVersion", "DeleteBucket PutLifecycleConfiguration", "WRITE"],
  "change permissions": ["PutObjectAcl", "PutBucketAcl PutBucketPolicy", "WRITE_ACP"],
} as const;

type Right = keyof typeof rights;

const allRights = Object.keys(rights) as Right[];

export interface Opening {
  right: Right;
  by: "policy" | "ACL";
  /** A pattern of keys, as in a policy. */
  keys: string;
  /** The conditions and exceptions, each as JSON. */
  limits: string[];
}

export const allowsEveryone = (s: Statement): boolean =>
  s.Effect === "Allow" && (!!s.NotPrincipal || principalsOf(s.Principal).includes("*"));

function matches(pattern: string, action: string): boolean {
  const source = String(pattern)
    .replace(/[^\w:*?]/g, "_")
    .replace(/\*+/g, ".*")
    .replaceAll("?", ".");
  return new RegExp(`^${source}$`, "i").test(`s3:${action}`);
}

function statementOpenings(s: Statement, denials: Statement[]): Opening[] {
  const covers = ({ Action, NotAction }: Statement, actions: string) =>
    actions.split(" ").some((a) => a && many(Action ?? NotAction).some((pattern) => matches(pattern, a)) === !!Action);
  const resources = many(s.Resource ?? "*").map(String);
  const objects = resources.flatMap((r) =>
    r.includes("/") ? r.slice(r.indexOf("/") + 1) : r.endsWith("*") ? "*" : [],
  );
  const bucket = resources.some((r) => !r.includes("/"));
  // A condition on the prefix alone is the scope of a listing.
  const prefixes = s.Condition?.StringLike?.["s3:prefix"];
  const onlyPrefix = JSON.stringify(s.Condition) === JSON.stringify({ StringLike: { "s3:prefix": prefixes } });
  return allRights.flatMap((right) => {
    const [onObjects, onBucket] = rights[right];
    const scoped = right === "list" && onlyPrefix;
    const denied = denials.filter((d) => covers(d, `${onObjects} ${onBucket}`));
    const limits = [!scoped && s.Condition, s.NotResource, ...denied].filter(Boolean).map((l) => JSON.stringify(l));
    const whole = bucket && covers(s, onBucket) && (scoped ? many(prefixes).map(String) : ["*"]);
    return (whole || (covers(s, onObjects) ? objects : [])).map(
      (keys): Opening => ({ right, by: "policy", keys, limits }),
    );
  });
}

function grantOpenings({ Grantee: { URI = "" }, Permission }: docs.Grant): Opening[] {
  if (!URI.includes("/global/")) return [];
  return allRights
    .filter((right) => rights[right][2] && [rights[right][2], "FULL_CONTROL"].includes(Permission))
    .map((right) => ({ right, by: "ACL", keys: "*", limits: URI.endsWith("/AllUsers") ? [] : [signedOnly] }));
}

const signedOnly = '"AuthenticatedUsers"';

/** The policy may be a draft of any shape. */
export function openingsOf({ policy = "", acl, block }: AccessRules): Opening[] {
  const statements = block?.RestrictPublicBuckets ? [] : statementsOf(policy).filter(Boolean);
  const denials = statements.filter((s) => s.Effect === "Deny");
  const grants = block?.IgnorePublicAcls ? [] : (acl?.AccessControlList ?? []);
  return [
    ...statements.filter(allowsEveryone).flatMap((s) => statementOpenings(s, denials)),
    ...grants.flatMap(grantOpenings),
  ];
}

/** Returns the openings that are new, or that have lost a limit. */
export function widened(before: AccessRules, after: AccessRules): Opening[] {
  const old = openingsOf(before);
  return openingsOf(after).filter(
    ({ right, keys, limits }) =>
      !old.some((o) => o.right === right && [keys, "*"].includes(o.keys) && o.limits.every((l) => limits.includes(l))),
  );
}

export const isWrite = ({ right }: Opening): boolean => right !== "list" && right !== "download";

/** For example, "Anyone can upload and delete". */
export function openingsText(openings: Opening[]): string {
  const who = openings.every((o) => o.limits.includes(signedOnly)) ? "Any account" : "Anyone";
  const what = new Intl.ListFormat("en-GB").format(
    allRights.filter((right) => openings.some((o) => o.right === right)),
  );
  const limited = openings.every((o) => o.by === "policy" && o.limits.length > 0);
  return `${who} can ${what}${limited ? ", within the policy's limits" : ""}`;
}
