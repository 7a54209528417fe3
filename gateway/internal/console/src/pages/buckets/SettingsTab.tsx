import { Database } from "lucide";
import type { ComponentChildren } from "preact";
import { findBucket } from "../../lib/buckets";
import { ApiError } from "../../lib/http";
import { useQuery } from "../../lib/query";
import { href } from "../../lib/router";
import { s3 } from "../../lib/s3";
import { LinkButton } from "../../ui/Button";
import { Card } from "../../ui/Page";
import { Empty } from "../../ui/States";
import { BucketPage } from "./BucketPage";
import "./buckets.css";

/** A tab of a bucket other than its objects. */
export function SettingsTab({ name, children }: { name: string; children: ComponentChildren }) {
  const bucket = useQuery((signal) => findBucket(name, signal), [name]);
  const head = useQuery((signal) => s3({ method: "HEAD", bucket: name, signal }), [name]);
  return (
    <BucketPage name={name} bucket={bucket.data}>
      {head.error instanceof ApiError && head.error.status === 404 ? (
        <Card>
          <Empty
            icon={Database}
            title="This bucket does not exist"
            action={<LinkButton href={href(["buckets"])}>Show all buckets</LinkButton>}
          />
        </Card>
      ) : (
        children
      )}
    </BucketPage>
  );
}
