// S3 changes an object's text or headers only by writing it again, which resets everything else.

import { useRef } from "preact/hooks";
import { isDenied } from "../../../lib/http";
import { getTags, type Head, type ObjectRef, storageHeaders } from "../store";
import { aclHeaders, getACL } from "./acl";

/** The request headers that keep the storage class, encryption and, if the user may read it, ACL. */
export async function keptHeaders(object: ObjectRef, head: Head): Promise<Record<string, string>> {
  const acl = await getACL(object).then(aclHeaders, (error: unknown) => {
    if (isDenied(error)) return {};
    throw error;
  });
  return { ...storageHeaders(head, true), ...acl };
}

const readers = { ACL: [getACL, "s3:GetObjectAcl"], tags: [getTags, "s3:GetObjectTagging"] } as const;

/**
 * Returns a check for a form to run before it writes the object again. It throws once if the user may
 * not read some of these properties, because the new object then lacks them.
 */
export function useLossCheck(object: ObjectRef, properties: (keyof typeof readers)[]): () => Promise<void> {
  const warned = useRef(false);
  return async () => {
    if (warned.current) return;
    const lost: typeof properties = [];
    for (const property of properties) {
      await readers[property][0](object).catch((error: unknown) => {
        if (!isDenied(error)) throw error;
        lost.push(property);
      });
    }
    if (lost.length === 0) return;
    warned.current = true;
    const [what, actions] = [lost.join(" and "), lost.map((property) => readers[property][1]).join(" and ")];
    throw new Error(
      `Nothing was saved. Without ${actions}, saving removes any ${what} that this object has. Save again to accept that.`,
    );
  };
}
