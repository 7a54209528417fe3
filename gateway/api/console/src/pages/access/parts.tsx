// What the access pages have in common.
import { type IconNode, SearchX } from "lucide";
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { visible } from "../../lib/format";
import { isDenied, isNotFound, messageOf } from "../../lib/http";
import { type Query, useQuery } from "../../lib/query";
import { href, navigate, param, route, setParams } from "../../lib/router";
import { LinkButton } from "../../ui/Button";
import type { Commands } from "../../ui/Command";
import { FormDialog, openDialog } from "../../ui/Dialog";
import { Checkbox, Filter } from "../../ui/Field";
import { Icon } from "../../ui/Icon";
import { Card } from "../../ui/Page";
import { Empty, Loaded, NoMatch } from "../../ui/States";
import { type Column, Table } from "../../ui/Table";
import { Badge, Copyable, Time } from "../../ui/Values";
import "./access.css";

const contains = (text: string, filter: string) => text.toLowerCase().includes(filter.trim().toLowerCase());

interface ListProps<T> {
  label: string;
  query: Query<T[]>;
  columns: Column<T>[];
  rowKey: (row: T) => string;
  /** The text that the filter searches. */
  text: (row: T) => string;
  selected?: string;
  empty?: ComponentChildren;
}

/** The main table of a page, with its filter. */
export function List<T>({ label, query, columns, rowKey, text, selected, empty }: ListProps<T>) {
  const filter = param("filter");
  return (
    <>
      {!!query.data?.length && (
        <div class="toolbar">
          <Filter label={`Filter ${label.toLowerCase()}`} value={filter} onChange={(v) => setParams({ filter: v })} />
        </div>
      )}
      <Card flush>
        <Loaded query={query}>
          {(all) => (
            <Table
              label={label}
              columns={columns}
              rows={all.filter((row) => contains(text(row), filter))}
              rowKey={rowKey}
              selected={selected}
              empty={all.length > 0 ? <NoMatch clear={() => setParams({ filter: undefined })} /> : empty}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

/** The body of a page about one thing, which may not exist. */
export function Details<T>({ query, children }: { query: Query<T>; children: (data: T) => ComponentChildren }) {
  if (!isNotFound(query.error)) return <Loaded query={query}>{children}</Loaded>;
  const list = route.value.path[0] ?? "";
  return (
    <Card>
      <Empty icon={SearchX} title="Not found" action={<LinkButton href={href([list])}>Show all {list}</LinkButton>}>
        {messageOf(query.error)}
      </Empty>
    </Card>
  );
}

export function NameLink({ icon, to, children }: { icon: IconNode; to?: string; children: ComponentChildren }) {
  const Element = to ? "a" : "span";
  return (
    <Element class="row access-name" href={to}>
      <Icon icon={icon} />
      {children}
    </Element>
  );
}

export const created = <T,>(date: (row: T) => string): Column<T> => ({
  title: "Created",
  optional: true,
  sort: date,
  cell: (row) => <Time value={date(row)} />,
});

/** A description in a table cell. It needs no label in a narrow table. */
export const described = (text: string | undefined) => text && <div class="row muted">{visible(text)}</div>;

const namesShown = 3;

/** The first few of some names. */
export function Names({ names }: { names: string[] }) {
  if (names.length === 0) return <span class="muted access-none">None</span>;
  return (
    <span class="access-names">
      {names.slice(0, namesShown).map((name, i) => (
        <Badge key={i}>{name}</Badge>
      ))}
      {names.length > namesShown && (
        <span class="muted small nowrap" title={names.slice(namesShown).join(", ")}>
          +{names.length - namesShown} more
        </span>
      )}
    </span>
  );
}

/** A table cell that needs a request of its own. It loads when it scrolls into view. */
export function Lazy({ load }: { load: (signal: AbortSignal) => Promise<ComponentChildren> }) {
  const ref = useRef<HTMLSpanElement>(null);
  const [seen, setSeen] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => entries.some((e) => e.isIntersecting) && setSeen(true), {
      rootMargin: "200px",
    });
    if (ref.current) observer.observe(ref.current);
    return () => observer.disconnect();
  }, []);
  const { data, error } = useQuery(async (signal) => (seen ? load(signal) : undefined), [seen]);
  return (
    <span ref={ref} class={error ? "muted" : undefined} title={error ? messageOf(error) : undefined}>
      {error ? (isDenied(error) ? "No permission" : "Not loaded") : (data ?? <span class="access-pending" />)}
    </span>
  );
}

export interface Option {
  value: string;
  label: string;
  hint?: string;
}

interface PickerProps {
  label: string;
  load: (signal: AbortSignal) => Promise<Option[]>;
  value: string[];
  onChange: (value: string[]) => void;
}

const optionsShown = 100;

/** Enter in the filter must not submit the form. */
const keepEnter = (event: KeyboardEvent) =>
  event.key === "Enter" && (event.target as HTMLInputElement).type === "search" && event.preventDefault();

/** Chooses any number of policies, groups or users. */
export function Picker({ label, load, value, onChange }: PickerProps) {
  const query = useQuery(load, [], { manual: true });
  const [filter, setFilter] = useState("");
  return (
    <fieldset class="stack tight" onKeyDown={keepEnter}>
      <legend>{label}</legend>
      <Loaded query={query} rows={3}>
        {(all) => {
          const found = all.filter((o) => contains(o.label, filter) || value.includes(o.value));
          return (
            <>
              {all.length > 6 && (
                <div class="toolbar">
                  <Filter label={`Filter ${label.toLowerCase()}`} value={filter} onChange={setFilter} />
                </div>
              )}
              <div class="access-picker">
                {found.slice(0, optionsShown).map((o) => (
                  <Checkbox
                    key={o.value}
                    label={o.label}
                    hint={o.hint}
                    value={value.includes(o.value)}
                    onChange={(on) => onChange(on ? [...value, o.value] : value.filter((v) => v !== o.value))}
                  />
                ))}
                {found.length === 0 && <p class="hint">There are no {label.toLowerCase()} to choose from.</p>}
                {found.length > optionsShown && <p class="hint">Use the filter to see the others.</p>}
              </div>
            </>
          );
        }}
      </Loaded>
    </fieldset>
  );
}

interface AddProps extends Pick<PickerProps, "label" | "load"> {
  title: string;
  submit: string;
  add: (value: string) => Promise<unknown>;
  command: (value: string) => string;
}

/** Attaches policies, or adds users to groups. Both can be repeated after a partial failure. */
export function AddDialog({ title, submit, add, command, ...picker }: AddProps) {
  const [chosen, setChosen] = useState<string[]>([]);
  const required = () => {
    if (chosen.length === 0) throw new Error(`Choose one or more ${picker.label.toLowerCase()}.`);
    return chosen;
  };
  const onSubmit = async () => {
    for (const value of required()) await add(value);
  };
  return (
    <FormDialog
      title={title}
      submit={submit}
      done="The change was saved."
      command={() => required().map(command)}
      onSubmit={onSubmit}
    >
      <Picker {...picker} value={chosen} onChange={setChosen} />
    </FormDialog>
  );
}

interface Deletion {
  noun: string;
  name: string;
  /** What is lost. */
  warning: string;
  command: Commands;
  run: () => Promise<unknown>;
  /** Leaves the page, which is about what was deleted. */
  leave?: boolean;
}

export function confirmDelete({ noun, name, warning, command, run, leave }: Deletion): void {
  const onSubmit = async () => {
    await run();
    if (leave) navigate(href(route.value.path.slice(0, 1)), { replace: route.value.path.length === 1 });
  };
  openDialog(
    <FormDialog
      title={`Delete the ${noun} ${name}?`}
      submit={`Delete ${noun}`}
      done={`The ${noun} ${name} was deleted.`}
      danger
      confirm={name}
      command={command}
      onSubmit={onSubmit}
    >
      <p>{warning} This cannot be undone.</p>
    </FormDialog>,
  );
}

/** The line below the heading of a user, group, role or policy. */
export function About({ entity }: { entity: { Arn: string; CreateDate: string } }) {
  return (
    <span class="access-about">
      <Copyable value={entity.Arn} label="ARN" />
      {Date.parse(entity.CreateDate) > 0 && (
        <span>
          Created <Time value={entity.CreateDate} />
        </span>
      )}
    </span>
  );
}
