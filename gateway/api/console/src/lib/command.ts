// The shell commands that are equivalent to the console's actions. They never contain secrets.
import { visible } from "./format";
import { session } from "./session";

/** Quotes one word for bash and zsh. */
export function quote(word: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (visible(word) === word) return `'${word.replaceAll("'", "'\\''")}'`;
  const escaped = [...word].map((c) => {
    if (c === "'" || c === "\\") return `\\${c}`;
    if (visible(c) === c) return c;
    return Array.from(new TextEncoder().encode(c), (b) => `\\x${b.toString(16).padStart(2, "0")}`).join("");
  });
  return `$'${escaped.join("")}'`;
}

/** Flags by name. true is a flag without a value, an object is JSON, and false and undefined are omitted. */
export type Flags = Record<string, string | number | boolean | object | undefined>;

function flagWords(flags: Flags): string[] {
  return Object.entries(flags).flatMap(([name, value]) => {
    if (value === undefined || value === false) return [];
    if (value === true) return `--${name}`;
    const word = typeof value === "object" ? JSON.stringify(value) : String(value);
    return word.startsWith("-") ? `--${name}=${quote(word)}` : [`--${name}`, quote(word)];
  });
}

/** minikv(["node", "drain", name], { wait: true }) */
export function minikv(words: string[], flags: Flags = {}): string {
  const options = flagWords({ ...flags, endpoint: session().rest_url });
  const dashed = words.findIndex((word) => /^-./.test(word));
  const quoted = words.map(quote);
  if (dashed < 0) return ["minikv", ...quoted, ...options].join(" ");
  return ["minikv", ...quoted.slice(0, dashed), ...options, "--", ...quoted.slice(dashed)].join(" ");
}

/** aws(["s3api", "put-bucket-cors"], { bucket, "cors-configuration": rules }) */
export function aws(words: string[], flags: Flags = {}): string {
  return ["aws", ...words.map(quote), ...flagWords({ ...flags, "endpoint-url": session().s3_url })].join(" ");
}

/** A signed PUT to the S3 API, for what neither minikv nor aws can send. */
export function curlPut(path: string, body: string): string {
  const { region, s3_url } = session();
  const options = flagWords({
    "aws-sigv4": `aws:amz:${region || "us-east-1"}:s3`,
    header: "x-amz-content-sha256: UNSIGNED-PAYLOAD",
    "data-raw": body,
    url: `${s3_url.replace(/\/$/, "")}/${path}`,
  });
  return `curl --fail-with-body -X PUT --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" ${options.join(" ")}`;
}
