// Policy documents: checking them at the server, and reading their statements.
import { admin } from "../../lib/admin";
import { session } from "../../lib/session";

export type PolicyKind = "identity" | "bucket" | "trust";

export interface Problem {
  Severity: "error" | "warning";
  Message: string;
  Line: number;
  Offset: number;
  Length: number;
}

export interface Decision {
  Allowed: boolean;
  Decision: "allowed" | "explicitDeny" | "implicitDeny";
  Reason: string;
  Policy?: string;
  Statement?: number;
  Line?: number;
  MissingContextValues?: string[];
}

export interface Vocabulary {
  Actions: string[];
  ConditionKeys: string[];
  ConditionOperators: string[];
}

interface Report {
  Valid: boolean;
  Problems: Problem[];
  Public?: boolean;
  Results?: Decision[];
}

export const checkPolicy = (request: object, signal?: AbortSignal): Promise<Report> =>
  admin("iam/CheckPolicy", request, signal);

let known: Promise<Vocabulary> | undefined;

/** The names that policies can use. They are loaded once. */
export function vocabulary(): Promise<Vocabulary> {
  known ??= admin<Vocabulary>("iam/CheckPolicy", { Vocabulary: true }).catch((error: unknown) => {
    known = undefined;
    throw error;
  });
  return known;
}

type OneOrMany<T> = T | T[];
type Principal = string | Record<string, OneOrMany<string>>;

export interface Statement {
  Sid?: string;
  Effect: "Allow" | "Deny";
  Principal?: Principal;
  NotPrincipal?: Principal;
  Action?: OneOrMany<string>;
  NotAction?: OneOrMany<string>;
  Resource?: OneOrMany<string>;
  NotResource?: OneOrMany<string>;
  Condition?: Record<string, Record<string, OneOrMany<string>>>;
}

export const many = <T>(value: OneOrMany<T> | undefined): T[] => (value === undefined ? [] : ([value].flat() as T[]));

/** Returns the statements of a document, or none if it is not JSON. */
export function statementsOf(document: string): Statement[] {
  try {
    return many((JSON.parse(document) as { Statement?: OneOrMany<Statement> }).Statement);
  } catch {
    return [];
  }
}

export const principalsOf = (principal: Principal | undefined): string[] =>
  typeof principal === "string" ? [principal] : Object.values(principal ?? {}).flat();

export const documentOf = (Statement: Statement[]): string =>
  JSON.stringify({ Version: "2012-10-17", Statement }, null, 2);

/** Indents a document that is on one line. Others keep their author's layout. */
export const indented = (document: string): string =>
  document.trim().includes("\n") ? document : JSON.stringify(JSON.parse(document), null, 2);

/** Gives a command a text on its standard input. */
export function withInput(command: string, text: string): string {
  let end = "EOF";
  while (text.includes(end)) end += "_";
  return `${command} <<'${end}'\n${text.trimEnd()}\n${end}`;
}

export interface Check {
  Action: string;
  Resource: string;
  Context?: Record<string, string[]>;
}

/** Decides up to 1,000 requests without credentials by a bucket policy alone. An invalid policy gives no results. */
export async function checkAnonymous(
  PolicyDocument: string,
  checks: Check[],
  signal?: AbortSignal,
): Promise<Decision[]> {
  const transport = { "aws:SecureTransport": [String(session().s3_url.startsWith("https:"))] };
  const Checks = checks.map((check) => ({ ...check, Context: { ...transport, ...check.Context } }));
  return (await checkPolicy({ PolicyDocument, Kind: "bucket", Checks }, signal)).Results ?? [];
}

/** Escapes the characters that are wildcards and variables in a policy, so that they match only themselves. */
export function literal(text: string, version: string | undefined): string {
  const escaped = text.replace(/[*?$]/g, (c) => `\${${c}}`);
  if (escaped !== text && version !== "2012-10-17") throw new Error("This policy's version cannot express * ? or $.");
  return escaped;
}

/** Reads a stored policy, or begins a new one. */
export function parsePolicy(text: string | undefined): { Version?: string; Statement: Statement[] } {
  return text ? { ...JSON.parse(text), Statement: statementsOf(text) } : { Version: "2012-10-17", Statement: [] };
}
