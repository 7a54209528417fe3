import type { Page } from "@playwright/test";
import type { Store } from "../harness/store";
import type { View, Views } from "./view";

const click = (name: string | RegExp) => (page: Page) => page.getByRole("button", { name }).first().click();

/** The bucket list when both of its requests get this response. */
const listAnswers = (name: string, shows: string, status: number, json: object): View => ({
  name,
  route: "#/buckets",
  shows,
  before: (page) => page.route("**/{ListAccessibleBuckets,ListUsage}", (route) => route.fulfill({ status, json })),
});

async function seed(store: Store): Promise<void> {
  const configure = (bucket: string, query: string, body: string) => store.s3("PUT", bucket, "", { query, body });
  await configure(
    "backups",
    "tagging",
    "<Tagging><TagSet><Tag><Key>team</Key><Value>platform</Value></Tag><Tag><Key>cost-center</Key><Value>4711</Value></Tag></TagSet></Tagging>",
  );
  await configure(
    "backups",
    "lifecycle",
    `<LifecycleConfiguration>
      <Rule><ID>Nightly dumps</ID><Status>Enabled</Status><Filter><Prefix>postgres/</Prefix></Filter>
        <Expiration><Days>90</Days></Expiration>
        <NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays><NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>
      <Rule><ID>Cleanup</ID><Status>Enabled</Status><Filter/>
        <AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule>
    </LifecycleConfiguration>`,
  );
  await configure(
    "website",
    "cors",
    `<CORSConfiguration><CORSRule><AllowedOrigin>https://shop.example.com</AllowedOrigin><AllowedMethod>GET</AllowedMethod>
    <AllowedMethod>PUT</AllowedMethod><AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader></CORSRule></CORSConfiguration>`,
  );
  await configure(
    "website",
    "website",
    `<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument><RoutingRules><RoutingRule>
    <Condition><KeyPrefixEquals>blog/</KeyPrefixEquals></Condition><Redirect><ReplaceKeyPrefixWith>news/</ReplaceKeyPrefixWith></Redirect>
    </RoutingRule></RoutingRules></WebsiteConfiguration>`,
  );
  await store.s3("POST", "backups", "postgres/orders-2026-11-18.dump.zst", { query: "uploads" });
}

export const buckets: Views = {
  seed,
  views: [
    {
      name: "sign-in",
      route: "#/",
      shows: "Secret key",
      before: (page) =>
        page.route("**/console/session", async (route) =>
          route.fulfill({ json: { ...(await (await route.fetch()).json()), user: null } }),
        ),
    },
    { name: "buckets", route: "#/buckets", shows: "customer-invoices" },
    { name: "search", route: "#/buckets", shows: "customer-invoices", open: click("Search"), extra: true },
    { name: "bucket-create", route: "#/buckets", shows: "customer-invoices", open: click("Create bucket") },
    { ...listAnswers("buckets-empty", "No buckets yet", 200, { Buckets: [] }), extra: true },
    listAnswers("buckets-error", "Retry", 503, {
      code: "ServiceUnavailable",
      message: "The cluster has no leader.",
      request_id: "T1MHV10GHSF88A02",
    }),
    {
      name: "buckets-loading",
      route: "#/buckets",
      shows: "Open by name",
      before: (page) => page.route("**/ListAccessibleBuckets", () => {}),
      extra: true,
    },
    { name: "bucket-settings", route: "#/buckets/backups/settings", shows: "cost-center" },
    {
      name: "bucket-lock",
      route: "#/buckets/backups/settings",
      shows: "cost-center",
      open: click("Edit object lock"),
      extra: true,
    },
    { name: "bucket-access", route: "#/buckets/website/access", shows: "Public by its policy" },
    {
      name: "bucket-policy",
      route: "#/buckets/website/access",
      shows: "Public by its policy",
      open: click("Edit and test"),
      extra: true,
    },
    {
      name: "bucket-acl",
      route: "#/buckets/website/access",
      shows: "Only the owner",
      open: click("Edit access control list"),
      extra: true,
    },
    { name: "bucket-lifecycle", route: "#/buckets/backups/lifecycle", shows: "Nightly dumps" },
    {
      name: "bucket-lifecycle-rule",
      route: "#/buckets/backups/lifecycle",
      shows: "Nightly dumps",
      open: click("Edit rule 1"),
      extra: true,
    },
    { name: "bucket-web", route: "#/buckets/website/web", shows: "shop.example.com" },
    { name: "bucket-uploads", route: "#/buckets/backups/uploads", shows: "orders-2026-11-18" },
  ],
};
