import { admin } from "../../lib/admin";
import type { Bucket } from "../../lib/buckets";
import { href, navigate, route } from "../../lib/router";

/** Opens the first page of a user who cannot see the overview: their only folder, or else the buckets. */
export async function openLandingPage(): Promise<void> {
  type Page = { Buckets?: Bucket[]; IsTruncated?: boolean };
  const { Buckets = [], IsTruncated } = await admin<Page>("iam/ListAccessibleBuckets", { MaxItems: 1000 }).catch(
    (): Page => ({}),
  );
  const places = Buckets.flatMap(({ Name, List, Read, Write, Prefixes }) => {
    const folders = Prefixes?.map(({ Prefix }) => href(["buckets", Name], { prefix: Prefix })) ?? [];
    return Read || Write || (List && folders.length === 0) ? ["#/buckets"] : folders;
  });
  const only = places.length === 1 && !IsTruncated && places[0];
  if (route.value.path.length === 0) navigate(only || "#/buckets", { replace: true });
}
