// The settings with which an engine connects to the catalog. They are those of docs/guides/iceberg.md.

import { useState } from "preact/hooks";
import { session } from "../../lib/session";
import { CodeBlock } from "../../ui/Command";
import { Field, Select } from "../../ui/Field";
import { Card } from "../../ui/Page";
import { Copyable, Facts } from "../../ui/Values";

interface Address {
  s3: string;
  uri: string;
  bucket: string;
  region: string;
}

const pyiceberg = ({ s3, uri, bucket, region }: Address) => `catalog:
  lake:
    uri: ${uri}
    oauth2-server-uri: ${uri}/v1/oauth/tokens
    warehouse: ${JSON.stringify(bucket)}
    credential: ACCESS_KEY:SECRET_KEY
    s3.endpoint: ${s3}
    s3.region: ${region}
    s3.access-key-id: ACCESS_KEY
    s3.secret-access-key: SECRET_KEY`;

const trino = ({ s3, uri, bucket, region }: Address) => `connector.name=iceberg
iceberg.catalog.type=rest
iceberg.rest-catalog.uri=${uri}
iceberg.rest-catalog.warehouse=${bucket}
iceberg.rest-catalog.security=OAUTH2
iceberg.rest-catalog.oauth2.credential=\${ENV:MINIKV_ACCESS_KEY}:\${ENV:MINIKV_SECRET_KEY}
iceberg.register-table-procedure.enabled=true
fs.native-s3.enabled=true
s3.endpoint=${s3}
s3.region=${region}
s3.path-style-access=true
s3.aws-access-key=\${ENV:MINIKV_ACCESS_KEY}
s3.aws-secret-key=\${ENV:MINIKV_SECRET_KEY}`;

const engines = {
  PyIceberg: { settings: pyiceberg, hint: "Save this as .pyiceberg.yaml, with an access key and its secret key." },
  Trino: { settings: trino, hint: "Save this as etc/catalog/lake.properties, and set the two variables." },
};

type Engine = keyof typeof engines;

export function Connect({ bucket }: { bucket: string }) {
  const [engine, setEngine] = useState<Engine>("PyIceberg");
  const s3 = session().s3_url.replace(/\/$/, "");
  const address = { s3, uri: `${s3}/_iceberg`, bucket, region: session().region || "us-east-1" };
  const plaintext =
    s3.startsWith("http:") && " From another machine, the sign-in needs TLS, because it sends the secret key.";
  return (
    <Card
      title="Connect an engine"
      description={`Any client of Iceberg's REST catalog needs these values.${plaintext || ""}`}
    >
      <Facts
        rows={[
          ["Catalog URI", <Copyable key="uri" value={address.uri} label="catalog URI" />],
          ["Warehouse", <Copyable key="warehouse" value={bucket} label="warehouse" />],
          ["S3 endpoint", <Copyable key="s3" value={s3} label="S3 endpoint" />],
        ]}
      />
      <Field label="Settings for" hint={engines[engine].hint}>
        <Select
          value={engine}
          onChange={setEngine}
          options={(Object.keys(engines) as Engine[]).map((e) => [e, e] as const)}
        />
      </Field>
      <CodeBlock text={engines[engine].settings(address)} label="Copy settings" />
    </Card>
  );
}
