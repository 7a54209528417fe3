import type { Page } from "@playwright/test";
import type { Credentials, Store } from "../harness/store";
import { replaceText } from "../harness/test";
import type { View, Views } from "./view";

const policy = (...Statement: object[]) => JSON.stringify({ Version: "2012-10-17", Statement });
const allow = (Sid: string, Action: string[], resource: string, more = {}) => ({
  Sid,
  Effect: "Allow",
  Action,
  Resource: `arn:aws:s3:::${resource}`,
  ...more,
});

const analytics = [
  allow("Browse", ["s3:ListBucket"], "analytics-lake", { Condition: { StringLike: { "s3:prefix": "events/*" } } }),
  allow("ReadEvents", ["s3:GetObject", "s3:GetObjectVersion"], "analytics-lake/events/*"),
  allow("WriteResults", ["s3:PutObject", "s3:AbortMultipartUpload"], "analytics-lake/results/*"),
  allow("NoPersonalData", ["s3:*"], "analytics-lake/events/pii/*", { Effect: "Deny" }),
];

const policies: [name: string, description: string, document: string][] = [
  ["analytics", "Read events and write results", policy(...analytics.slice(0, 2))],
  ["backup-writer", "Upload dumps, but never delete them", policy(allow("Write", ["s3:PutObject"], "backups/*"))],
  ["build-cache", "The CI cache", policy(allow("Cache", ["s3:GetObject", "s3:PutObject"], "build-cache/*"))],
  ["invoices-read", "For the finance team", policy(allow("Read", ["s3:GetObject"], "customer-invoices/*"))],
];

/** For each user: its groups and its own policies. */
const users: Record<string, [string[], string[]]> = {
  "platform-oncall": [["administrators"], []],
  "airflow-prod": [["data-team"], ["backup-writer"]],
  "bi-reports": [["data-team", "finance"], []],
  "billing-export": [["finance"], []],
  "postgres-backup": [[], ["backup-writer"]],
  "shop-frontend": [[], ["AmazonS3ReadOnlyAccess"]],
  "former-contractor": [[], []],
};

async function seed(store: Store): Promise<void> {
  const iam = <T>(verb: string, body: object) => store.admin<T>(`iam/${verb}`, body);
  for (const [PolicyName, Description, PolicyDocument] of policies) {
    await iam("CreatePolicy", { PolicyName, Description, PolicyDocument });
  }
  await iam("PutPolicy", { PolicyName: "analytics", PolicyDocument: policy(...analytics) });
  const groups = { administrators: "AdministratorAccess", "data-team": "analytics", finance: "invoices-read" };
  for (const [GroupName, PolicyArn] of Object.entries(groups)) {
    await iam("CreateGroup", { GroupName });
    await iam("AttachGroupPolicy", { GroupName, PolicyArn });
  }
  for (const [UserName, [memberOf, attached]] of Object.entries(users)) {
    await iam("CreateUser", { UserName });
    for (const GroupName of memberOf) await iam("AddUserToGroup", { UserName, GroupName });
    for (const PolicyArn of attached) await iam("AttachUserPolicy", { UserName, PolicyArn });
    await iam("CreateAccessKey", { UserName, Description: "Scheduler" });
  }
  await iam("UpdateUserStatus", { UserName: "former-contractor", Status: "Inactive" });
  const models = policy(allow("Models", ["s3:GetObject"], "ml-models/*"));
  await iam("PutUserPolicy", { UserName: "airflow-prod", PolicyName: "read-models", PolicyDocument: models });
  for (const UserName of ["airflow-prod", ""]) {
    await iam("CreateAccessKey", {
      UserName,
      Description: "Model download",
      PolicyDocument: models,
      DurationSeconds: 30 * 86400,
    });
  }
  await iam("CreateAccessKey", { Description: "Terraform" });

  const issuer = "login.example.com/realms/staff";
  const provider = await iam<{ OpenIDConnectProviderArn: string }>("CreateOpenIDConnectProvider", {
    Url: `https://${issuer}`,
    ClientIDList: ["minikv-console", "gitlab-ci"],
  });
  const Federated = provider.OpenIDConnectProviderArn;
  for (const [RoleName, group, PolicyArn] of [
    ["analyst", "data", "analytics"],
    ["ci-runner", "ci", "build-cache"],
  ]) {
    const AssumeRolePolicyDocument = policy({
      Effect: "Allow",
      Principal: { Federated },
      Action: "sts:AssumeRoleWithWebIdentity",
      Condition: { "ForAnyValue:StringEquals": { [`${issuer}:groups`]: group } },
    });
    await iam("CreateRole", {
      RoleName,
      AssumeRolePolicyDocument,
      MaxSessionDuration: 8 * 3600,
      Description: `Single sign-on for the ${group} group`,
    });
    await iam("AttachRolePolicy", { RoleName, PolicyArn });
  }

  for (const [AccountName, mebibytes] of [
    ["acme-research", 2],
    ["northwind", 10],
    ["staging", 0],
  ] as const) {
    const { AccessKey } = await iam<{ AccessKey: { AccessKeyId: string; SecretAccessKey: string } }>("CreateAccount", {
      AccountName,
    });
    const as: Credentials = { accessKey: AccessKey.AccessKeyId, secretKey: AccessKey.SecretAccessKey };
    await store.admin("usage/PutQuota", { AccountName, Bytes: mebibytes << 20 });
    await store.s3("PUT", `${AccountName}-data`, "", { as });
    await store.s3("PUT", `${AccountName}-data`, "export.csv", { as, body: "x".repeat(1_800_000) });
  }
  await store.admin("kms/CreateKey", { Name: "invoices", Description: "Customer invoices, kept for ten years" });
  await store.admin("kms/CreateKey", { Name: "legacy-crm", Description: "Exports of the old CRM" });
  await store.admin("kms/DisableKey", { KeyId: "legacy-crm" });
}

const click = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).last().click();

async function decide(page: Page, resource: string): Promise<void> {
  await page.getByLabel("Resource").last().fill(resource);
  await page.locator(".policy-result .notice").last().scrollIntoViewIfNeeded();
}

const extra = (name: string, route: string, shows: string, open?: View["open"]): View => ({
  name,
  route,
  shows,
  open,
  extra: true,
});

/** The user list when its request gets this response. */
const usersAnswer = (name: string, shows: string, status: number, json: object): View => ({
  ...extra(name, "#/users", shows),
  before: (page) => page.route("**/iam/ListUsers", (route) => route.fulfill({ status, json })),
});

export const access: Views = {
  seed,
  views: [
    { name: "users", route: "#/users", shows: "AmazonS3ReadOnlyAccess" },
    { name: "user", route: "#/users/airflow-prod", shows: "Model download" },
    { name: "user-create", route: "#/users", shows: "billing-export", open: (page) => click(page, "Create user") },
    extra("user-tested", "#/users/airflow-prod", "Model download", (page) =>
      decide(page, "analytics-lake/events/pii/a"),
    ),
    extra("user-missing", "#/users/nobody", "Not found"),
    usersAnswer("users-empty", "No users yet", 200, { Users: [] }),
    usersAnswer("users-error", "Retry", 503, { code: "ServiceUnavailable", message: "The cluster has no leader." }),
    usersAnswer("users-denied", "do not have permission", 403, {
      code: "AccessDenied",
      message:
        "User: arn:aws:iam::123456789012:user/billing-export is not authorized to perform: iam:ListUsers on resource: arn:aws:iam::123456789012:user/",
    }),
    { ...extra("users-loading", "#/users", "Create user"), before: (page) => page.route("**/iam/ListUsers", () => {}) },
    extra("groups", "#/groups", "invoices-read"),
    extra("group", "#/groups/data-team", "backup-writer"),
    extra("group-create", "#/groups", "finance", (page) => click(page, "Create group")),
    { name: "roles", route: "#/roles", shows: "gitlab-ci" },
    extra("role", "#/roles/analyst", "AssumeRoleWithWebIdentity"),
    extra("role-create", "#/roles", "gitlab-ci", (page) => click(page, "Create role")),
    extra("policies", "#/policies", "backup-writer"),
    { name: "policy", route: "#/policies/analytics", shows: "NoPersonalData" },
    extra("policy-tested", "#/policies/analytics", "NoPersonalData", (page) => decide(page, "analytics-lake/events/a")),
    {
      name: "policy-editor",
      route: "#/policies/analytics",
      shows: "NoPersonalData",
      open: async (page) => {
        await click(page, "Edit policy");
        const editor = page.getByRole("textbox", { name: "Policy document" });
        const misspelled = policy(allow("Read", ["s3:GetObjetc"], "backups/*"));
        await replaceText(editor, JSON.stringify(JSON.parse(misspelled), null, 2));
        await page.getByText("did you mean s3:GetObject?").waitFor();
      },
    },
    extra("keys", "#/keys", "Terraform"),
    extra("key-create", "#/keys", "Terraform", async (page) => {
      await click(page, "Create access key");
      await page.getByLabel("Restrict the key").check();
    }),
    {
      name: "key-secret",
      route: "#/users/shop-frontend",
      shows: "Scheduler",
      open: async (page) => {
        await click(page, "Create access key");
        await click(page, "Create key");
        await page.getByText("Connect a client").waitFor();
      },
    },
    extra("keys-all", "#/keys/all", "Terraform"),
    extra("accounts", "#/accounts", "northwind"),
    {
      name: "account",
      route: "#/accounts",
      shows: "northwind",
      open: (page) => page.getByRole("link", { name: "northwind" }).click(),
    },
    { name: "encryption", route: "#/encryption", shows: "Unlocked" },
  ],
};
