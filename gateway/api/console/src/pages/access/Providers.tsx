// OpenID Connect providers, whose tokens can be exchanged for a role's credentials.
import { Fingerprint, Pencil, Plus, Trash2 } from "lucide";
import { useState } from "preact/hooks";
import { aws, quote } from "../../lib/command";
import { visible } from "../../lib/format";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Field, Input, TextArea } from "../../ui/Field";
import { Menu } from "../../ui/Menu";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { arn, iam, may } from "./iam";
import { confirmDelete, created, NameLink, Names } from "./parts";

export interface Provider {
  Arn: string;
  /** The issuer without its scheme. */
  Url: string;
  ClientIDList: string[] | null;
  CreateDate: string;
}

export async function listProviders(signal?: AbortSignal): Promise<Provider[]> {
  const all = await iam<{ OpenIDConnectProviderList: { Arn: string }[] }>("ListOpenIDConnectProviders", {}, signal);
  return Promise.all(
    all.OpenIDConnectProviderList.map(async ({ Arn }) => ({
      ...(await iam<Provider>("GetOpenIDConnectProvider", { OpenIDConnectProviderArn: Arn }, signal)),
      Arn,
    })),
  );
}

const linesOf = (text: string): string[] => [...new Set(text.split("\n").map((line) => line.trim()))].filter(Boolean);

function ClientIDs({ value, onChange }: { value: string; onChange: (value: string) => void }) {
  return (
    <Field label="Client IDs" hint="One on each line. A token is accepted if its audience is one of them.">
      <TextArea value={value} onChange={onChange} required />
    </Field>
  );
}

/** Older versions of aws require the list of thumbprints. */
const createCommand = (url: string, ids: string[]) =>
  `${aws(["iam", "create-open-id-connect-provider"], { url, "thumbprint-list": [] })} --client-id-list ${ids.map(quote).join(" ")}`;

function AddProvider() {
  const [url, setURL] = useState("");
  const [ids, setIDs] = useState("");
  return (
    <FormDialog
      title="Add an identity provider"
      submit="Add provider"
      done="The provider was added. Create a role that trusts it."
      command={createCommand(url, linesOf(ids))}
      onSubmit={() => iam("CreateOpenIDConnectProvider", { Url: url, ClientIDList: linesOf(ids) })}
    >
      <Field label="Issuer URL" hint="Exactly the iss claim of its tokens, including any trailing slash.">
        <Input type="url" value={url} onChange={setURL} placeholder="https://login.example.com/realms/staff" required />
      </Field>
      <ClientIDs value={ids} onChange={setIDs} />
    </FormDialog>
  );
}

function EditProvider({ provider: { Arn, Url, ClientIDList } }: { provider: Provider }) {
  const before = ClientIDList ?? [];
  const [ids, setIDs] = useState(before.join("\n"));
  const added = linesOf(ids).filter((id) => !before.includes(id));
  const removed = before.filter((id) => !linesOf(ids).includes(id));
  const command = (verb: string) => (id: string) =>
    aws(["iam", `${verb}-open-id-connect-provider`], { "open-id-connect-provider-arn": Arn, "client-id": id });
  const onSubmit = async () => {
    const provider = { OpenIDConnectProviderArn: Arn };
    for (const ClientID of added) await iam("AddClientIDToOpenIDConnectProvider", { ...provider, ClientID });
    for (const ClientID of removed) await iam("RemoveClientIDFromOpenIDConnectProvider", { ...provider, ClientID });
  };
  const commands = [...added.map(command("add-client-id-to")), ...removed.map(command("remove-client-id-from"))];
  return (
    <FormDialog
      title={`Edit ${visible(Url)}`}
      submit="Save"
      done="The client IDs were saved."
      command={commands.length > 0 ? commands : "# Nothing has changed."}
      onSubmit={onSubmit}
    >
      <ClientIDs value={ids} onChange={setIDs} />
    </FormDialog>
  );
}

const remove = ({ Arn, Url }: Provider) =>
  confirmDelete({
    noun: "provider",
    name: Url,
    warning: "Nobody can sign in or get temporary credentials with its tokens any more.",
    command: aws(["iam", "delete-open-id-connect-provider"], { "open-id-connect-provider-arn": Arn }),
    run: () => iam("DeleteOpenIDConnectProvider", { OpenIDConnectProviderArn: Arn }),
  });

const columns: Column<Provider>[] = [
  { title: "Issuer", cell: (p) => <NameLink icon={Fingerprint}>{visible(p.Url)}</NameLink> },
  { title: "Client IDs", cell: (p) => <Names names={(p.ClientIDList ?? []).map(visible)} /> },
  created((p) => p.CreateDate),
  {
    title: "",
    cell: (p) => (
      <Menu
        label={`Actions for ${p.Url}`}
        items={[
          {
            label: "Edit client IDs",
            icon: Pencil,
            needs: may("AddClientIDToOpenIDConnectProvider", p.Arn),
            run: () => openDialog(<EditProvider provider={p} />),
          },
          {
            label: "Delete",
            icon: Trash2,
            danger: true,
            needs: may("DeleteOpenIDConnectProvider", p.Arn),
            run: () => remove(p),
          },
        ]}
      />
    ),
  },
];

export function ProvidersCard() {
  const query = useQuery(listProviders, []);
  const add = (
    <Button
      icon={Plus}
      needs={may("CreateOpenIDConnectProvider", arn("oidc-provider/*"))}
      onClick={() => openDialog(<AddProvider />)}
    >
      Add provider
    </Button>
  );
  const empty = (
    <Empty
      icon={Fingerprint}
      title="No identity providers"
      command={createCommand("https://login.example.com", ["minikv"])}
    >
      Add an OpenID Connect provider for single sign-on, or for CI jobs and Kubernetes pods without stored keys.
    </Empty>
  );
  return (
    <Card title="Identity providers" description="OpenID Connect issuers that roles can trust." actions={add} flush>
      <Loaded query={query} rows={2}>
        {(rows) => (
          <Table label="Identity providers" columns={columns} rows={rows} rowKey={(p) => p.Arn} empty={empty} />
        )}
      </Loaded>
    </Card>
  );
}
