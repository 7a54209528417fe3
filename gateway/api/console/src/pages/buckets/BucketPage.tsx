// The heading and tabs that a bucket's objects and its settings share.
import { Globe, History, Lock, ShieldCheck } from "lucide";
import type { ComponentChildren } from "preact";
import type { Bucket } from "../../lib/buckets";
import { bytes, plural } from "../../lib/format";
import { useAnyAllowed } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href, route } from "../../lib/router";
import type { Commands } from "../../ui/Command";
import { Page, Tabs } from "../../ui/Page";
import { Badge } from "../../ui/Values";
import { isWrite, loadAccessRules, openingsOf } from "./openings";
import { bucketTabs } from "./tabs";

function PublicBadge({ name }: { name: string }) {
  const writable = openingsOf(useQuery((signal) => loadAccessRules(name, signal), [name]).data ?? {}).some(isWrite);
  return (
    <Badge tone={writable ? "bad" : "warn"} icon={Globe}>
      {writable ? "Public write" : "Public"}
    </Badge>
  );
}

export function BucketBadges({ bucket }: { bucket?: Bucket }) {
  return (
    <>
      {bucket?.Public && <PublicBadge name={bucket.Name} />}
      {bucket?.Versioning === "Enabled" && <Badge icon={History}>Versioned</Badge>}
      {bucket?.Versioning === "Suspended" && <Badge icon={History}>Versioning suspended</Badge>}
      {bucket?.ObjectLock && <Badge icon={Lock}>Object lock</Badge>}
      {bucket?.Encryption && bucket.Encryption !== "none" && <Badge icon={ShieldCheck}>Encrypted</Badge>}
    </>
  );
}

interface Props {
  name: string;
  /** The result of findBucket, once it is known. */
  bucket?: Bucket;
  actions?: ComponentChildren;
  command?: Commands;
  fill?: boolean;
  children: ComponentChildren;
}

export function BucketPage({ name, bucket, children, ...rest }: Props) {
  const tabs = bucketTabs(name, bucket).filter((tab) => useAnyAllowed(tab.needsAny));
  const usage = bucket?.Usage;
  const current = route.value.path[2] ?? "";
  return (
    <Page
      {...rest}
      title={name}
      parents={[{ label: "Buckets", href: href(["buckets"]) }]}
      badges={
        <>
          <BucketBadges bucket={bucket} />
          {usage && (
            <span class="muted small">
              {plural(usage.Objects, "object")} · {bytes(usage.Bytes)}
            </span>
          )}
        </>
      }
    >
      <Tabs
        label="Bucket"
        tabs={tabs.map(({ path: tab, label }) => ({
          label,
          href: href(tab ? ["buckets", name, tab] : ["buckets", name]),
          current: tab === current,
        }))}
      />
      {children}
    </Page>
  );
}
