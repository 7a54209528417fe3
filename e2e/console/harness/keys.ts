// A folder with very many keys.
import { root, type Store } from "./store";

/** The bucket of the REST API, whose batches write thousands of keys at once. */
export const bigBucket = "minikv";
export const bigFolder = "events/";

export const nameAt = (i: number): string => `event-${String(i).padStart(7, "0")}.json`;

/** The objects are empty except for three: the greater the index, the larger. */
export const largeIndexes = (count: number): number[] => [0.1, 0.5, 0.9].map((share) => Math.floor(count * share));

export async function seedKeys(store: Store, count: number): Promise<void> {
  const large = largeIndexes(count);
  for (let start = 0; start < count; start += 5000) {
    const operations = Array.from({ length: Math.min(5000, count - start) }, (_, i) => ({
      op: "put",
      key: bigFolder + nameAt(start + i),
      value: "x".repeat(1000 * (large.indexOf(start + i) + 1)),
    }));
    const response = await fetch(`${store.first.restURL}/batch`, {
      method: "POST",
      headers: { Authorization: `Basic ${btoa(`${root.accessKey}:${root.secretKey}`)}` },
      body: JSON.stringify(operations),
    });
    const body = await response.text();
    if (!response.ok) throw new Error(`batch: ${response.status} ${body}`);
  }
}
