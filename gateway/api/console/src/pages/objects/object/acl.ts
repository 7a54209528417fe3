// The access control list of an object.

import { s3, s3XML } from "../../../lib/s3";
import { children, text } from "../../../lib/xml";
import { type ObjectRef, target } from "../store";

export const groups: Record<string, string> = {
  "http://acs.amazonaws.com/groups/global/AllUsers": "Everyone (public)",
  "http://acs.amazonaws.com/groups/global/AuthenticatedUsers": "Anyone with credentials",
  "http://acs.amazonaws.com/groups/s3/LogDelivery": "Log delivery",
};

export const isGroup = (grantee: string): boolean => Object.hasOwn(groups, grantee);

export const permissions: Record<string, string> = {
  READ: "Read",
  READ_ACP: "Read the ACL",
  WRITE_ACP: "Change the ACL",
  FULL_CONTROL: "Full control",
};

export interface Grant {
  /** The URI of a group, or the ID of an account. */
  grantee: string;
  permission: string;
}

export const isPublicRead = ({ grantee, permission }: Grant): boolean =>
  grantee.endsWith("/AllUsers") && ["READ", "FULL_CONTROL"].includes(permission);

export interface ACL {
  owner: string;
  grants: Grant[];
  /** The names of accounts, by ID. */
  names: Record<string, string>;
}

export async function getACL(object: ObjectRef, signal?: AbortSignal): Promise<ACL> {
  const policy = await s3XML({ ...target(object, "acl"), signal });
  const grants = children(policy, "AccessControlList", "Grant");
  const accounts = [...grants.flatMap((grant) => children(grant, "Grantee")), ...children(policy, "Owner")];
  return {
    owner: text(policy, "Owner", "ID"),
    grants: grants.map((grant) => ({
      grantee: text(grant, "Grantee", "URI") || text(grant, "Grantee", "ID"),
      permission: text(grant, "Permission"),
    })),
    names: Object.fromEntries(accounts.map((account) => [text(account, "ID"), text(account, "DisplayName")])),
  };
}

export function grantHeaders(grants: Grant[]): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const { grantee, permission } of grants) {
    const name = `x-amz-grant-${permission.toLowerCase().replace("_", "-")}`;
    const value = `${isGroup(grantee) ? "uri" : "id"}="${grantee.trim()}"`;
    headers[name] = headers[name] ? `${headers[name]}, ${value}` : value;
  }
  return grants.length > 0 ? headers : { "x-amz-acl": "private" };
}

export async function putGrants(object: ObjectRef, grants: Grant[]): Promise<void> {
  await s3({ method: "PUT", ...target(object, "acl"), headers: grantHeaders(grants) });
}

/** The request headers that give a new object this ACL. A private one needs none. */
export function aclHeaders({ owner, grants }: ACL): Record<string, string> {
  return grants.every(({ grantee }) => grantee === owner) ? {} : grantHeaders(grants);
}
