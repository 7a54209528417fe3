// The cards that users, groups and roles share: their policies, and the tester.
import { FileLock2, FilePen, Link, Pencil, Plus, Trash2, Unlink } from "lucide";
import { aws, minikv } from "../../lib/command";
import { useQuery } from "../../lib/query";
import { Button } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Menu, type MenuItem } from "../../ui/Menu";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { runAction, toastError } from "../../ui/Toast";
import { Badge } from "../../ui/Values";
import {
  describePolicy,
  type Held,
  type Holder,
  iam,
  isBuiltIn,
  listPolicies,
  may,
  named,
  policiesOf,
  policyPage,
} from "./iam";
import { PolicyDialog } from "./PolicyDialog";
import { PolicyTester } from "./PolicyTester";
import { AddDialog, confirmDelete, Lazy, NameLink, Names, type Option } from "./parts";

/** The managed policies by ARN, those of the account first. */
export async function policyOptions(signal: AbortSignal): Promise<Option[]> {
  return (await listPolicies(signal))
    .toSorted((a, b) => Number(isBuiltIn(a.Arn)) - Number(isBuiltIn(b.Arn)))
    .map((p) => ({ value: p.Arn, label: p.PolicyName, hint: describePolicy(p) }));
}

export const attach = (holder: Holder, PolicyArn: string) =>
  iam(`Attach${holder.kind}Policy`, { ...named(holder), PolicyArn });

export const attachCommand = ({ kind, name }: Omit<Holder, "arn">, policyArn: string, verb = "attach") =>
  minikv(["policy", verb, policyArn], { [kind.toLowerCase()]: name });

export const detachItem = (holder: Holder, PolicyArn: string): MenuItem => ({
  label: "Detach",
  icon: Unlink,
  needs: may(`Detach${holder.kind}Policy`, holder.arn),
  command: attachCommand(holder, PolicyArn, "detach"),
  run: () =>
    runAction(() => iam(`Detach${holder.kind}Policy`, { ...named(holder), PolicyArn }), "The policy was detached."),
});

export function inlineCommand(verb: string, { kind, name }: Omit<Holder, "arn">, policy: string, document?: string) {
  const noun = kind.toLowerCase();
  const flags = { [`${noun}-name`]: name, "policy-name": policy, "policy-document": document && JSON.parse(document) };
  return aws(["iam", `${verb}-${noun}-policy`], flags);
}

export const putInline = (holder: Holder, PolicyName: string, PolicyDocument: string) =>
  iam(`Put${holder.kind}Policy`, { ...named(holder), PolicyName, PolicyDocument });

async function editInline(holder: Holder, PolicyName: string): Promise<void> {
  const reload = async () =>
    (await iam<{ PolicyDocument: string }>(`Get${holder.kind}Policy`, { ...named(holder), PolicyName })).PolicyDocument;
  openDialog(
    <PolicyDialog
      title={`Edit the inline policy ${PolicyName}`}
      stored={{ document: await reload(), reload }}
      save={(document) => putInline(holder, PolicyName, document)}
      command={(document) => inlineCommand("put", holder, PolicyName, document)}
    />,
  );
}

function inlineItems(holder: Holder, PolicyName: string): MenuItem[] {
  const remove = () =>
    confirmDelete({
      noun: "policy",
      name: PolicyName,
      warning: `${holder.name} loses what this inline policy allows.`,
      command: inlineCommand("delete", holder, PolicyName),
      run: () => iam(`Delete${holder.kind}Policy`, { ...named(holder), PolicyName }),
    });
  return [
    { label: "View and edit", icon: Pencil, run: () => editInline(holder, PolicyName).catch(toastError) },
    { label: "Delete", icon: Trash2, danger: true, needs: may(`Delete${holder.kind}Policy`, holder.arn), run: remove },
  ];
}

export function PoliciesCard({ holder }: { holder: Holder }) {
  const query = useQuery((signal) => policiesOf(holder, signal), [holder]);
  const attachMore = () =>
    openDialog(
      <AddDialog
        title={`Attach policies to ${holder.name}`}
        submit="Attach"
        label="Policies"
        load={async (s) => (await policyOptions(s)).filter((o) => !query.data?.some((p) => p.PolicyArn === o.value))}
        add={(policyArn) => attach(holder, policyArn)}
        command={(policyArn) => attachCommand(holder, policyArn)}
      />,
    );
  const saveNew = async (document: string, name: string) => {
    if ((await policiesOf(holder)).some((p) => !p.PolicyArn && p.PolicyName === name)) {
      throw new Error(`${holder.name} already has an inline policy named ${name}. Choose another name.`);
    }
    await putInline(holder, name, document);
  };
  const addInline = () =>
    openDialog(
      <PolicyDialog
        title={`Create an inline policy for ${holder.name}`}
        save={saveNew}
        command={(document, name) => inlineCommand("put", holder, name, document)}
      />,
    );
  const columns: Column<Held>[] = [
    {
      title: "Name",
      cell: ({ PolicyName: name, PolicyArn }) =>
        PolicyArn ? (
          <NameLink icon={FileLock2} to={policyPage(name, PolicyArn)}>
            {name}
          </NameLink>
        ) : (
          <button type="button" class="access-open" onClick={() => editInline(holder, name).catch(toastError)}>
            <NameLink icon={FilePen}>{name}</NameLink>
          </button>
        ),
    },
    {
      title: "Type",
      cell: (p) => <Badge>{p.PolicyArn ? (isBuiltIn(p.PolicyArn) ? "Built-in" : "Managed") : "Inline"}</Badge>,
    },
    {
      title: "",
      cell: (p) => (
        <Menu
          label={`Actions for ${p.PolicyName}`}
          items={p.PolicyArn ? [detachItem(holder, p.PolicyArn)] : inlineItems(holder, p.PolicyName)}
        />
      ),
    },
  ];
  const actions = (
    <>
      <Button icon={Link} needs={may(`Attach${holder.kind}Policy`, holder.arn)} onClick={attachMore}>
        Attach
      </Button>
      <Button icon={Plus} needs={may(`Put${holder.kind}Policy`, holder.arn)} onClick={addInline}>
        Inline policy
      </Button>
    </>
  );
  const empty = (
    <Empty icon={FileLock2} title="No policies" command={attachCommand(holder, "readonly")}>
      Attach a managed policy, or write one for this {holder.kind.toLowerCase()} alone.
    </Empty>
  );
  return (
    <Card title="Policies" actions={actions} flush>
      <Loaded query={query} rows={2}>
        {(rows) => (
          <Table
            label="Policies"
            columns={columns}
            rows={rows}
            rowKey={(p) => p.PolicyArn ?? p.PolicyName}
            empty={empty}
          />
        )}
      </Loaded>
    </Card>
  );
}

export const PolicyNames = ({ holder }: { holder: Holder }) => (
  <Lazy load={async (signal) => <Names names={(await policiesOf(holder, signal)).map((p) => p.PolicyName)} />} />
);

export const TesterCard = ({ holder }: { holder: Holder }) => (
  <Card title="Test access" description={`Decides by all policies of ${holder.name}, and by the bucket's policy.`}>
    <PolicyTester arn={holder.arn} />
  </Card>
);
