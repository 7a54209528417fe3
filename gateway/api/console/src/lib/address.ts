// Buckets, keys and folders as people type and paste them into forms.
import { visible } from "./format";
import { messageOf } from "./http";

const scheme = /^\s*s3:\/\//i;

export const isS3URI = (text: string): boolean => scheme.test(text);

/** Reads BUCKET[/KEY], with or without s3://. The key stays exactly as it is. */
export function parseAddress(text: string): { bucket: string; key: string } {
  const [bucket = "", ...key] = text.replace(scheme, "").split("/");
  return { bucket: bucket.trim(), key: key.join("/") };
}

/** Reads a field for a whole bucket. It throws if the text also has a key. */
export function parseBucket(text: string): string {
  const { bucket, key } = parseAddress(text.trim());
  if (key) throw new Error(`${visible(text)} is inside a bucket. Enter only the bucket, ${visible(bucket)}.`);
  return bucket;
}

/** Reads a field for a key or prefix in a known bucket. It throws for a URI of another bucket. */
export function parseKey(bucket: string, text: string): string {
  if (!isS3URI(text)) return text;
  const address = parseAddress(text);
  if (address.bucket !== bucket) throw new Error(`${visible(text)} is not in the bucket ${visible(bucket)}.`);
  return address.key;
}

/** Like parseKey, but "a", "/a" and "a/*" all give "a/". Only a URI can name a folder that begins with a slash. */
export function parseFolder(bucket: string, text: string): string {
  const folder = parseKey(bucket, text.replace(/^\//, ""))
    .trimEnd()
    .replace(/(^|\/)\*+$/, "$1");
  return folder === "" || folder.endsWith("/") ? folder : `${folder}/`;
}

/** Like parseFolder, for a folder that gets objects. Only a URI can name one that is called . or .. */
export function parseNewFolder(bucket: string, text: string): string {
  const folder = parseFolder(bucket, text);
  if (isS3URI(text) || !/(^|\/)\.\.?\//.test(folder)) return folder;
  throw new Error("Here . and .. would be the names of new folders. Write the whole path from the top instead.");
}

/** Returns the text that parseNewFolder reads as exactly this folder. */
export function folderText(bucket: string, folder: string): string {
  return attempt(() => parseNewFolder(bucket, folder)).value === folder ? folder : `s3://${bucket}/${folder}`;
}

/** Reads a form while it is being filled in: returns the value, or the message for the field. */
export function attempt<T>(read: () => T): { value?: T; error?: string } {
  try {
    return { value: read() };
  } catch (error) {
    return { error: messageOf(error) };
  }
}
