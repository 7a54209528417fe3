// An object that moves to another bucket keeps its KMS key, unless that bucket names its own.

import { s3, s3XML } from "../../../lib/s3";
import { parseXML, text } from "../../../lib/xml";
import { abortMultipart } from "../multipart";
import { type Head, hasStatus, type ObjectRef } from "../store";

const keyHeader = "x-amz-server-side-encryption-aws-kms-key-id";

/** Returns a function that gives the encryption headers for moves into one bucket. */
export function keyKeeper(): (source: Head, destination: ObjectRef) => Promise<Record<string, string>> {
  let lookup: Promise<string> | undefined;
  return async (source, destination): Promise<Record<string, string>> => {
    const key = source.headers.get(keyHeader);
    if (!key) return {};
    lookup ??= defaultKey(destination);
    const byDefault = await lookup.catch((error: unknown) => {
      lookup = undefined;
      if (hasStatus(error, 403)) return ""; // The default is not for this user, but the object's key may be.
      throw error;
    });
    const namesKey = byDefault !== "" && !byDefault.endsWith("aws/s3");
    return namesKey ? {} : { "x-amz-server-side-encryption": "aws:kms", [keyHeader]: key };
  };
}

/** The KMS key that a new object gets by default, or "". */
async function defaultKey({ bucket, key }: ObjectRef): Promise<string> {
  try {
    const rules = await s3XML({ bucket, query: { encryption: "" } });
    return text(rules, "Rule", "ApplyServerSideEncryptionByDefault", "KMSMasterKeyID");
  } catch (error) {
    if (hasStatus(error, 404)) return "";
    if (!hasStatus(error, 403)) throw error;
  }
  // A new upload tells its key to anyone who may write. It has no data, so it may stay.
  const response = await s3({ method: "POST", bucket, key, query: { uploads: "" } });
  const uploadId = text(parseXML(await response.text()), "UploadId");
  await abortMultipart({ bucket, key, uploadId }).catch(() => {});
  return response.headers.get(keyHeader) ?? "";
}
