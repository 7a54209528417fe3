// The only place that shows a secret key: once, right after it was created.
import { Download } from "lucide";
import { useState } from "preact/hooks";
import { quote } from "../../lib/command";
import { saveFile } from "../../lib/export";
import { session } from "../../lib/session";
import { Button } from "../../ui/Button";
import { CodeBlock } from "../../ui/Command";
import { Dialog, openDialog, useCloseDialog } from "../../ui/Dialog";
import { Segmented } from "../../ui/Field";
import { Notice } from "../../ui/States";
import { Copyable, Facts, Time } from "../../ui/Values";
import type { AccessKey } from "./iam";

/** For each client: where the settings go, and their text. */
function clientSettings({ AccessKeyId: id, SecretAccessKey: secret = "" }: AccessKey) {
  const { s3_url: url, region } = session();
  return {
    aws: [
      `Run these commands, then pass --profile minikv to aws. Older versions also need --endpoint-url ${url}.`,
      ...Object.entries({ aws_access_key_id: id, aws_secret_access_key: secret, region, endpoint_url: url }).map(
        ([name, value]) => `aws configure --profile minikv set ${name} ${quote(value)}`,
      ),
    ],
    rclone: [
      "Add this section to rclone.conf.",
      "[minikv]",
      "type = s3",
      "provider = Other",
      `endpoint = ${url}`,
      `region = ${region}`,
      `access_key_id = ${id}`,
      `secret_access_key = ${secret}`,
      "no_check_bucket = true",
    ],
    mc: ["Run this command.", `mc alias set minikv ${quote(url)} ${id} ${secret} --api S3v4`],
    boto3: [
      "Create the client in Python.",
      "import boto3",
      "",
      "s3 = boto3.client(",
      '    "s3",',
      ...Object.entries({
        endpoint_url: url,
        region_name: region,
        aws_access_key_id: id,
        aws_secret_access_key: secret,
      }).map(([name, value]) => `    ${name}=${JSON.stringify(value)},`),
      ")",
    ],
    ".env": [
      "The AWS SDKs read these environment variables.",
      `AWS_ENDPOINT_URL=${url}`,
      `AWS_REGION=${region}`,
      `AWS_ACCESS_KEY_ID=${id}`,
      `AWS_SECRET_ACCESS_KEY=${secret}`,
    ],
  };
}

function NewKey({ title, accessKey }: { title: string; accessKey: AccessKey }) {
  const settings = clientSettings(accessKey);
  const clients = Object.keys(settings) as (keyof typeof settings)[];
  const [client, setClient] = useState<keyof typeof settings>("aws");
  const [hint, ...lines] = settings[client];
  const download = () => {
    const { AccessKeyId: id, SecretAccessKey: secretKey } = accessKey;
    // `mc alias import` reads this format.
    const content = { url: session().s3_url, accessKey: id, secretKey, api: "s3v4", path: "auto" };
    saveFile(`${id}.json`, "application/json", [JSON.stringify(content, null, 2)]);
  };
  const done = (
    <>
      <Button icon={Download} onClick={download}>
        Download
      </Button>
      <Button kind="primary" onClick={useCloseDialog()}>
        I have saved the secret key
      </Button>
    </>
  );
  return (
    <Dialog title={title} wide locked focus=".dialog-body button" footer={done}>
      <Notice tone="warn">Copy the secret key now. It cannot be shown again.</Notice>
      <Facts
        rows={[
          ["Access key", <Copyable value={accessKey.AccessKeyId} label="access key" />],
          ["Secret key", <Copyable value={accessKey.SecretAccessKey ?? ""} label="secret key" />],
          ["S3 endpoint", <Copyable value={session().s3_url} label="endpoint" />],
          !!accessKey.Expiration && ["Expires", <Time value={accessKey.Expiration} />],
        ]}
      />
      <div class="stack tight">
        <h3>Connect a client</h3>
        <div>
          <Segmented label="Client" value={client} onChange={setClient} options={clients.map((c) => [c, c])} />
        </div>
        <CodeBlock text={lines.join("\n")} label="Copy settings" />
        <p class="hint">{hint}</p>
      </div>
    </Dialog>
  );
}

/** Opens the dialog after the form that created the key has closed, and has returned the focus. */
export function showNewKey(title: string, accessKey: AccessKey): void {
  setTimeout(() => openDialog(<NewKey title={title} accessKey={accessKey} />));
}
