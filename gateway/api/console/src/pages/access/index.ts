import { Building2, FileLock2, IdCard, KeyRound, LockKeyhole, Plus, User, Users } from "lucide";
import type { Area, Destination } from "../../lib/area";
import { user } from "../../lib/session";
import { anyKMSKey, arn, listGroups, listPolicies, listRoles, listUsers, may, pageOf, policyPage } from "./iam";

const section = "Access" as const;

/** The resource has the account's ID, which is known only after the sign-in. */
const listing = (label: string, icon: typeof User, noun: string) => ({
  section,
  label,
  icon,
  path: label.toLowerCase(),
  get needs() {
    return may(`List${label}`, arn(`${noun}/`));
  },
});

export const access: Area = {
  routes: {
    users: async () => (await import("./Users")).Users,
    "users/*": async () => (await import("./Users")).UserPage,
    groups: async () => (await import("./Groups")).Groups,
    "groups/*": async () => (await import("./Groups")).GroupPage,
    roles: async () => (await import("./Roles")).Roles,
    "roles/*": async () => (await import("./Roles")).RolePage,
    policies: async () => (await import("./Policies")).Policies,
    "policies/*": async () => (await import("./PolicyPage")).PolicyPage,
    keys: async () => (await import("./Keys")).OwnKeys,
    "keys/all": async () => (await import("./AllKeys")).AllKeys,
    accounts: async () => (await import("./Accounts")).Accounts,
    encryption: async () => (await import("./Encryption")).Encryption,
  },
  menu: [
    listing("Users", User, "user"),
    listing("Groups", Users, "group"),
    listing("Roles", IdCard, "role"),
    listing("Policies", FileLock2, "policy"),
    {
      section,
      label: "Access keys",
      icon: KeyRound,
      path: "keys",
      keywords: "service accounts credentials secret tokens",
      get needs() {
        return may("ListAccessKeys", user().arn);
      },
    },
    { section, label: "Accounts", icon: Building2, path: "accounts", keywords: "tenants", needs: "root" },
    {
      section,
      label: "Encryption",
      icon: LockKeyhole,
      path: "encryption",
      keywords: "kms key ring sse",
      get needs() {
        return { action: "kms:ListKeys", resource: anyKMSKey() };
      },
    },
  ],
  destinations: async (signal) => {
    const none = () => [];
    const [users, groups, roles, policies] = await Promise.all([
      listUsers(signal).catch(() => undefined),
      listGroups(signal).catch(none),
      listRoles(signal).catch(none),
      listPolicies(signal).catch(none),
    ]);
    const create: Destination = {
      kind: "Action",
      label: "Create user",
      icon: Plus,
      go: async () => (await import("./CreateUser")).createUser(),
    };
    return [
      ...(users ? [create] : []),
      ...(users ?? []).map((u) => ({ kind: "User", label: u.UserName, icon: User, go: pageOf("User", u.UserName) })),
      ...groups.map((g) => ({ kind: "Group", label: g.GroupName, icon: Users, go: pageOf("Group", g.GroupName) })),
      ...roles.map((r) => ({ kind: "Role", label: r.RoleName, icon: IdCard, go: pageOf("Role", r.RoleName) })),
      ...policies.map((p) => ({
        kind: "Policy",
        label: p.PolicyName,
        icon: FileLock2,
        go: policyPage(p.PolicyName, p.Arn),
      })),
    ];
  },
};
