// The policy builder's model: what may be done in which folders, and the policy that says so.

import { attempt, isS3URI, parseAddress, parseFolder } from "../../lib/address";
import type { Bucket } from "../../lib/buckets";
import { documentOf, many, type Statement, statementsOf } from "./policy";

export interface Grant {
  /** "*" is all buckets. */
  bucket: string;
  /** "" is the whole bucket. */
  folder: string;
  read: boolean;
  write: boolean;
  delete: boolean;
}

export const newGrant = (bucket = ""): Grant => ({ bucket, folder: "", read: true, write: false, delete: false });

const actions = {
  read: ["s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectAttributes", "s3:GetObjectTagging"],
  write: ["s3:PutObject", "s3:PutObjectTagging", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"],
  delete: ["s3:DeleteObject", "s3:DeleteObjectVersion"],
};

export const rights = ["read", "write", "delete"] as const;

const s3 = "arn:aws:s3:::";

/** The pattern for the keys in a folder. Its name is literal text, except for variables that begin with "aws:". */
function pattern(folder: string): string {
  const literal = folder.replace(/[*?]|\$(?!\{aws:[\w/]+\})/g, (c) => `\${${c}}`);
  return `${literal}${literal === "" || literal.endsWith("/") ? "" : "/"}*`;
}

/** Reads the bucket and folder as they were typed. It throws if they contradict each other. */
export function normalized(grant: Grant): Grant {
  const { bucket, key } = parseAddress(grant.bucket);
  const parent = isS3URI(grant.folder) ? "" : parseFolder(bucket, `s3://${bucket}/${key}`);
  return { ...grant, bucket, folder: parent + parseFolder(bucket, grant.folder) };
}

const capitalized = (text: string): string =>
  text.replace(
    /[^a-z\d]*([a-z\d])([a-z\d]*)[^a-z\d]*/gi,
    (_, first: string, rest: string) => first.toUpperCase() + rest,
  );

export function statementsFor(grants: Grant[]): Statement[] {
  const taken = new Set<string>();
  return grants.flatMap((typed) => {
    const grant = attempt(() => normalized(typed)).value ?? typed;
    const place = capitalized(`${grant.bucket === "*" ? "all" : grant.bucket} ${grant.folder}`).slice(0, 60);
    let name = place;
    for (let n = 2; taken.has(name); n++) name = place + n;
    taken.add(name);
    const allow = (
      verb: string,
      Action: string[],
      Resource: string,
      Condition?: Statement["Condition"],
    ): Statement => ({
      Sid: verb + name,
      Effect: "Allow",
      Action,
      Resource,
      Condition,
    });
    const [bucket, keys] = [s3 + grant.bucket, pattern(grant.folder)];
    const inFolder = grant.folder ? { StringLike: { "s3:prefix": keys } } : undefined;
    const locate = ["s3:GetBucketLocation", "s3:GetBucketVersioning"];
    if (grant.bucket === "*") locate.push("s3:ListAllMyBuckets");
    if (grant.write && !grant.folder) locate.push("s3:ListBucketMultipartUploads");
    return [
      allow("Locate", locate, bucket),
      ...(grant.read ? [allow("List", ["s3:ListBucket", "s3:ListBucketVersions"], bucket, inFolder)] : []),
      ...rights
        .filter((right) => grant[right])
        .map((right) => allow(capitalized(right), actions[right], `${bucket}/${keys}`)),
    ];
  });
}

/** The permissions on the buckets' default KMS keys, without which the grants do not work. */
export function keyStatements(grants: Grant[], buckets: Bucket[]): Statement[] {
  return grants.flatMap(({ bucket, read, write }) => {
    const name = parseAddress(bucket).bucket;
    const keys = buckets.flatMap((b) => (name === "*" || b.Name === name ? (b.KMSKey ?? []) : []));
    const Action = write ? ["kms:Decrypt", "kms:GenerateDataKey"] : ["kms:Decrypt"];
    return read || write
      ? [...new Set(keys)].map((Resource): Statement => ({ Effect: "Allow", Action, Resource }))
      : [];
  });
}

/** Throws if a grant would give more than the form shows. */
export function checkFolders(grants: Grant[]): void {
  if (grants.map(normalized).some((grant) => grant.bucket === "*" && grant.folder)) {
    throw new Error("A folder needs the name of its bucket. With *, it would also match inside all other folders.");
  }
}

/** Like statementsFor, but throws if a grant is incomplete. */
export function checkedStatements(grants: Grant[]): Statement[] {
  checkFolders(grants);
  for (const grant of grants.map(normalized)) {
    if (!/^([\w.-]+|\*)$/.test(grant.bucket)) throw new Error("Enter the name of a bucket, or * for all buckets.");
    if (!rights.some((right) => grant[right])) throw new Error(`Choose read, write or delete for ${grant.bucket}.`);
  }
  return statementsFor(grants);
}

/** Returns the grants that produce exactly this document, or undefined if the builder cannot express it. */
export function grantsOf(document: string): Grant[] | undefined {
  const grants: Grant[] = [];
  try {
    for (const statement of statementsOf(document)) {
      const [, bucket = "", folder = ""] = /^arn:aws:s3:::([^/]*)\/?(.*?)\*?$/s.exec(String(statement.Resource)) ?? [];
      if (statement.Sid?.startsWith("Locate")) grants.push({ ...newGrant(bucket), read: false });
      const right = rights.find((r) => actions[r][0] === many(statement.Action)[0]);
      const grant = grants.at(-1);
      if (grant && right) Object.assign(grant, { [right]: true, folder: folder.replace(/\$\{([*?$])\}/g, "$1") });
    }
    const same = JSON.stringify(JSON.parse(document), null, 2) === documentOf(statementsFor(grants));
    return same && grants.length > 0 ? grants : undefined;
  } catch {
    return undefined;
  }
}
