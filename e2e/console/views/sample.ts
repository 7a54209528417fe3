// The buckets that all views share.
import type { Store } from "../harness/store";

const KiB = 1024;

/** For each bucket: the number of objects, their typical size, and the key of each. */
const contents: Record<string, [number, number, (i: number) => string]> = {
  "analytics-lake": [24, 300 * KiB, (i) => `events/date=2026-11-${10 + (i % 6)}/part-${1000 + i}.snappy.parquet`],
  backups: [8, 2000 * KiB, (i) => `postgres/orders-2026-11-${10 + i}.dump.zst`],
  "build-cache": [40, 20 * KiB, (i) => `gradle/${(0x9e3779b1 * (i + 1)).toString(16)}`],
  "customer-invoices": [30, 60 * KiB, (i) => `2026/${10 + (i % 3)}/invoice-${48210 + i}.pdf`],
  "ml-models": [3, 3000 * KiB, (i) => `ranker/v${i + 1}/model.safetensors`],
  "product-images": [0, 0, () => ""],
  website: [4, 12 * KiB, (i) => ["index.html", "404.html", "assets/site.css", "assets/site.js"][i] as string],
};

export async function seedSample(store: Store): Promise<void> {
  const configure = (bucket: string, query: string, body: string) => store.s3("PUT", bucket, "", { query, body });
  for (const bucket of Object.keys(contents)) {
    const headers = bucket === "customer-invoices" ? { "x-amz-bucket-object-lock-enabled": "true" } : undefined;
    await store.s3("PUT", bucket, "", { headers });
  }
  for (const bucket of ["backups", "ml-models", "product-images"]) {
    await configure(
      bucket,
      "versioning",
      "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    );
  }
  for (const bucket of ["backups", "customer-invoices"]) {
    await configure(
      bucket,
      "encryption",
      `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>
      </ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>`,
    );
  }
  const publicRead = { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::website/*" };
  await configure("website", "policy", JSON.stringify({ Version: "2012-10-17", Statement: [publicRead] }));
  await store.admin("usage/PutQuota", { BucketName: "backups", Bytes: 20 * KiB * KiB });
  await store.admin("usage/PutQuota", { BucketName: "analytics-lake", Bytes: 32 * KiB * KiB });
  for (const [bucket, [count, size, key]] of Object.entries(contents)) {
    const put = (i: number) =>
      store.s3("PUT", bucket, key(i), { body: "x".repeat(size + (((i * 7919) % 97) * size) / 400) });
    await Promise.all(Array.from({ length: count }, (_, i) => put(i)));
  }
}
