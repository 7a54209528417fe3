import { Database } from "lucide";
import type { ComponentChildren } from "preact";
import { findBucket } from "../../lib/buckets";
import { ApiError } from "../../lib/http";
import { useAnyAllowed, useRefusal } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { href, route } from "../../lib/router";
import { s3 } from "../../lib/s3";
import { LinkButton } from "../../ui/Button";
import type { Commands } from "../../ui/Command";
import { Card } from "../../ui/Page";
import { Denied, Empty } from "../../ui/States";
import { BucketPage } from "./BucketPage";
import { bucketTabs } from "./tabs";
import "./buckets.css";

interface Props {
  name: string;
  actions?: ComponentChildren;
  command?: Commands;
  children: ComponentChildren;
}

/** A tab of a bucket other than its objects. */
export function SettingsTab({ name, children, ...rest }: Props) {
  const bucket = useQuery((signal) => findBucket(name, signal), [name]);
  const unlisted = bucket.updated !== undefined && !bucket.data;
  const head = useQuery(async (signal) => unlisted && s3({ method: "HEAD", bucket: name, signal }), [name, unlisted]);
  const needs = bucketTabs(name, bucket.data).find((tab) => tab.path === route.value.path[2])?.needsAny;
  const [allowed, refusal = ""] = [useAnyAllowed(needs), useRefusal(needs?.[0])];
  const denied = allowed === false && bucket.updated !== undefined;
  return (
    <BucketPage {...rest} name={name} bucket={bucket.data}>
      {head.error instanceof ApiError && head.error.status === 404 ? (
        <Card>
          <Empty
            icon={Database}
            title="This bucket does not exist"
            action={<LinkButton href={href(["buckets"])}>Show all buckets</LinkButton>}
          />
        </Card>
      ) : denied ? (
        <Card>
          <Denied reason={refusal} />
        </Card>
      ) : (
        children
      )}
    </BucketPage>
  );
}
