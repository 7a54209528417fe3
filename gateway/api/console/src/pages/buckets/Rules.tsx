// A setting that is a list of rules, each shown in words.
import { type IconNode, Pencil, Plus, Trash2 } from "lucide";
import type { ComponentChildren } from "preact";
import { useRefusal } from "../../lib/permissions";
import { Button } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Card } from "../../ui/Page";
import { Empty, Loaded } from "../../ui/States";
import { mayRead, type Setting } from "./documents";
import { type Current, EditDialog, replaceRule, useSetting } from "./Editor";

export interface RuleProps<T, Rule> {
  current: Current<T>;
  /** undefined for a new rule. */
  rule: Rule | undefined;
  /** Returns the stored setting with this rule in its place. */
  withRule: (rule: Rule, stored: T | undefined) => T | undefined;
}

interface Props<T, Rule> {
  bucket: string;
  setting: Setting<T>;
  title: string;
  about: string;
  icon: IconNode;
  /** What it means that there are no rules. */
  without: string;
  rulesOf: (value: T | undefined) => Rule[];
  withRules: (rules: Rule[], value: T | undefined) => T | undefined;
  describe: (rule: Rule) => ComponentChildren;
  Edit: (props: RuleProps<T, Rule>) => ComponentChildren;
  /** What the deletion of a rule affects. */
  impact?: (rule: Rule) => ComponentChildren;
  /** Why no rule can be added. */
  unavailable?: (value: T | undefined) => string | undefined;
}

export function Rules<T, Rule>(props: Props<T, Rule>) {
  const { bucket, setting, title, rulesOf, withRules, describe, Edit } = props;
  const query = useSetting(bucket, setting);
  if (useRefusal(mayRead(setting, bucket)) !== "") return null;
  const current = query.data as Current<T>;
  const rules = rulesOf(current?.value);
  const needs = { action: setting.action, resource: bucket };
  const edit = (old?: Rule) => {
    const withRule = (rule: Rule, stored: T | undefined) =>
      withRules(old ? replaceRule(rulesOf(stored), old, rule) : [...rulesOf(stored), rule], stored);
    openDialog(<Edit current={current} rule={old} withRule={withRule} />);
  };
  const remove = (rule: Rule) =>
    openDialog(
      <EditDialog
        title="Delete rule"
        submit="Delete rule"
        danger
        current={current}
        partial
        impact={props.impact?.(rule)}
        next={(stored) => withRules(replaceRule(rulesOf(stored), rule), stored)}
      >
        <div class="rule-text">{describe(rule)}</div>
      </EditDialog>,
    );
  const add = (
    <Button icon={Plus} needs={needs} unavailable={props.unavailable?.(current?.value)} onClick={() => edit()}>
      Add rule
    </Button>
  );
  return (
    <Card title={title} description={props.about} actions={rules.length > 0 && add} flush>
      <Loaded query={query} rows={3}>
        {() =>
          rules.length === 0 ? (
            <Empty icon={props.icon} title="No rules" action={add}>
              {props.without}
            </Empty>
          ) : (
            rules.map((rule, i) => (
              <div class="rule" key={i}>
                <div class="rule-text grow">{describe(rule)}</div>
                <Button
                  kind="quiet"
                  icon={Pencil}
                  label={`Edit rule ${i + 1}`}
                  needs={needs}
                  onClick={() => edit(rule)}
                />
                <Button
                  kind="quiet"
                  icon={Trash2}
                  label={`Delete rule ${i + 1}`}
                  needs={needs}
                  onClick={() => remove(rule)}
                />
              </div>
            ))
          )
        }
      </Loaded>
    </Card>
  );
}
