// S3 changes an object's text or headers only by writing it anew, which resets everything else.

import { isDenied } from "../../../lib/http";
import { type Head, type ObjectRef, storageHeaders } from "../store";
import { aclHeaders, getACL } from "./acl";

/** The request headers that keep the storage class, encryption and, if the user may read it, ACL. */
export async function keptHeaders(object: ObjectRef, head: Head): Promise<Record<string, string>> {
  const acl = await getACL(object).then(aclHeaders, (error: unknown) => {
    if (isDenied(error)) return {};
    throw error;
  });
  return { ...storageHeaders(head, true), ...acl };
}
