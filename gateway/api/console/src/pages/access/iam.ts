// Users, groups, roles and policies as the IAM operations return them.
import { admin, allPages } from "../../lib/admin";
import type { Permission } from "../../lib/permissions";
import { href } from "../../lib/router";
import { session, user } from "../../lib/session";

interface Entity {
  Arn: string;
  CreateDate: string;
}

export interface User extends Entity {
  UserName: string;
  Status?: "Inactive";
  HasPassword?: boolean;
  /** The other fields are set only for a user of the LDAP directory. */
  DN?: string;
  Login?: string;
  NotInDirectory?: boolean;
}

export interface Group extends Entity {
  GroupName: string;
  DN?: string;
}

export interface Role extends Entity {
  RoleName: string;
  AssumeRolePolicyDocument: string;
  Description?: string;
  MaxSessionDuration: number;
}

export interface Policy extends Entity {
  PolicyName: string;
  DefaultVersionId: string;
  AttachmentCount: number;
  Description?: string;
  UpdateDate: string;
}

export interface AccessKey {
  AccessKeyId: string;
  SecretAccessKey?: string;
  Status: "Active" | "Inactive";
  CreateDate: string;
  Expiration?: string;
  PolicyDocument?: string;
  Description?: string;
  LastUsedDate?: string;
  NotUsedSince?: string;
}

export type Kind = "User" | "Group" | "Role";

/** Something that can have policies. */
export interface Holder {
  kind: Kind;
  name: string;
  arn: string;
}

export const holderOf = (entity: User | Group | Role): Holder => {
  if ("UserName" in entity) return { kind: "User", name: entity.UserName, arn: entity.Arn };
  if ("GroupName" in entity) return { kind: "Group", name: entity.GroupName, arn: entity.Arn };
  return { kind: "Role", name: entity.RoleName, arn: entity.Arn };
};

/** Whether a name was generated for a user or group of the LDAP directory. */
export const isFromLDAP = (name: string): boolean => name.startsWith("ldap~");

export const pageOf = (kind: Kind, name: string): string => href([`${kind.toLowerCase()}s`, name]);

/** The field that names the holder in a request. */
export const named = ({ kind, name }: Holder) => ({ [`${kind}Name`]: name });

export const iam = <T>(verb: string, body: object = {}, signal?: AbortSignal): Promise<T> =>
  admin<T>(`iam/${verb}`, body, signal);

export const iamList = <T>(verb: string, field: string, body: object, signal?: AbortSignal): Promise<T[]> =>
  allPages<T>(`iam/${verb}`, field, { MaxItems: 1000, ...body }, signal);

/** arn("user/ann") is the ARN of a user of the signed-in account. */
export const arn = (name: string): string => `arn:aws:iam::${user().account}:${name}`;

export const anyKMSKey = (): string => `arn:aws:kms:${session().region}:${user().account}:key/*`;

export const may = (verb: string, resource: string): Permission => ({ action: `iam:${verb}`, resource });

export const listUsers = (signal?: AbortSignal) => iamList<User>("ListUsers", "Users", {}, signal);
export const listGroups = (signal?: AbortSignal) => iamList<Group>("ListGroups", "Groups", {}, signal);
export const listRoles = (signal?: AbortSignal) => iamList<Role>("ListRoles", "Roles", {}, signal);
export const listPolicies = (signal?: AbortSignal) => iamList<Policy>("ListPolicies", "Policies", {}, signal);

export const groupsOf = (UserName: string, signal?: AbortSignal) =>
  iamList<Group>("ListGroupsForUser", "Groups", { UserName }, signal);
export const membersOf = (GroupName: string, signal?: AbortSignal) =>
  iamList<User>("GetGroup", "Users", { GroupName }, signal);

/** An empty name is the signed-in user. */
export const keysOf = (UserName: string, signal?: AbortSignal) =>
  iamList<AccessKey>("ListAccessKeys", "AccessKeyMetadata", { UserName }, signal);

/** A policy of a holder. An inline policy has no ARN. */
export interface Held {
  PolicyName: string;
  PolicyArn?: string;
}

export async function policiesOf(holder: Holder, signal?: AbortSignal): Promise<Held[]> {
  const [attached, inline] = await Promise.all([
    iamList<Held>(`ListAttached${holder.kind}Policies`, "AttachedPolicies", named(holder), signal),
    iamList<string>(`List${holder.kind}Policies`, "PolicyNames", named(holder), signal),
  ]);
  return [...attached, ...inline.map((PolicyName) => ({ PolicyName }))];
}

export const isBuiltIn = (policyArn: string): boolean => policyArn.startsWith("arn:aws:iam::aws:");

/** A policy of the account can have the name of a built-in one. */
export const policyPage = (name: string, policyArn: string): string =>
  href(["policies", name], { "built-in": isBuiltIn(policyArn) ? "1" : undefined });

const builtIn: Record<string, string> = {
  AdministratorAccess: "Everything in the account",
  AmazonS3FullAccess: "Everything with all buckets and objects",
  AmazonS3ReadOnlyAccess: "List and download in all buckets",
  IAMFullAccess: "Manage users, groups, roles and policies",
  IAMReadOnlyAccess: "See users, groups, roles and policies",
  IAMUserSelfService: "Manage one's own access keys and password",
  diagnostics: "See the state of the store",
  writeonly: "Upload to all buckets",
};

export const describePolicy = (policy: Policy): string | undefined =>
  isBuiltIn(policy.Arn) ? builtIn[policy.PolicyName] : policy.Description;

/** Checks the name of a user, group, role, policy, key or account. */
export const nameError = (name: string): string | undefined =>
  /^[\w+=,.@-]*$/.test(name) ? undefined : "Use only letters, digits and + = , . @ _ -";
