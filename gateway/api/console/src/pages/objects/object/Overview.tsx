import type { VNode } from "preact";
import { bytes, exactTime, plural, relativeTime, visible } from "../../../lib/format";
import { useQuery } from "../../../lib/query";
import { href, withParams } from "../../../lib/router";
import { ShowCommand } from "../../../ui/Command";
import { Notice } from "../../../ui/States";
import { Copyable, Facts } from "../../../ui/Values";
import { objectCommand, s3URI } from "../commands";
import { fromHeader } from "../headers";
import type { Head, ObjectRef } from "../store";
import { exposureOf } from "./exposure";
import { Preview } from "./Preview";

function encryptionOf(headers: Headers): string {
  const key = headers.get("x-amz-server-side-encryption-aws-kms-key-id");
  if (key) return `SSE-KMS with the key ${key.replace(/^arn:.*?\//, "")}`;
  return headers.has("x-amz-server-side-encryption") ? "SSE-S3 with the store's key" : "None";
}

function expiryOf(headers: Headers): string | undefined {
  const [, date, rule] = /expiry-date="(.*?)"(?:, *rule-id="(.*)")?/.exec(headers.get("x-amz-expiration") ?? "") ?? [];
  const name = new URLSearchParams(`rule=${rule ?? ""}`).get("rule");
  return date && `${exactTime(date)}${name ? `, by the lifecycle rule ${visible(name)}` : ""}`;
}

const copyable = (label: string, value: string): [string, VNode] => [
  label,
  <Copyable key={label} label={label} value={value} />,
];

export function Overview({ object, head }: { object: ObjectRef; head: Head }) {
  const { headers, size } = head;
  const kmsKey = headers.get("x-amz-server-side-encryption-aws-kms-key-id");
  const exposure = useQuery((signal) => exposureOf(object, kmsKey, signal), [object, kmsKey]).data;
  const version = headers.get("x-amz-version-id");
  const expiry = expiryOf(headers);
  const composite = headers.get("x-amz-checksum-type") === "COMPOSITE";
  const checksums = [...headers].flatMap(([name, value]) => {
    const algorithm = /^x-amz-checksum-(?!type$)(.+)/.exec(name)?.[1]?.toUpperCase();
    return algorithm ? [copyable(composite ? `${algorithm} of the parts` : algorithm, value)] : [];
  });
  return (
    <>
      {(exposure === "acl" || exposure === "policy") && (
        <Notice tone="warn" title={kmsKey ? "This object may be public" : "This object is public"}>
          <p>
            {exposure === "acl" ? (
              <a href={withParams({ tab: "access" })}>Its ACL</a>
            ) : (
              <a href={href(["buckets", object.bucket, "access"])}>The bucket policy</a>
            )}{" "}
            lets anyone download it without credentials{kmsKey && ", unless its KMS key needs a permission"}.
          </p>
        </Notice>
      )}
      <Preview object={object} head={head} />
      <Facts
        rows={[
          ["Size", size < 1024 ? plural(size, "byte") : `${bytes(size)} (${plural(size, "byte")})`],
          ["Modified", `${exactTime(head.modified)} (${relativeTime(head.modified)})`],
          ["Type", visible(fromHeader(headers.get("X-Minikv-Stored-Content-Type") ?? ""))],
          exposure === "none" && ["Access", "Not public"],
          copyable("S3 URI", s3URI(object.bucket, object.key)),
          version !== null && copyable("Version ID", version),
          copyable("ETag", head.etag.replaceAll('"', "")),
          ...checksums,
          ["Encryption", encryptionOf(headers)],
          ["Storage class", headers.get("x-amz-storage-class") ?? "STANDARD"],
          expiry !== undefined && ["Expires", expiry],
        ]}
      />
      <ShowCommand command={objectCommand("head-object", object, { "checksum-mode": "ENABLED" })} />
    </>
  );
}
