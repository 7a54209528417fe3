// Form controls. Each takes its value and an onChange function that receives the new value.
import { Plus, Search, X } from "lucide";
import { type ComponentChildren, createContext } from "preact";
import { useContext, useId } from "preact/hooks";
import { Button } from "./Button";
import { Icon } from "./Icon";

const Control = createContext<{ id?: string; "aria-describedby"?: string; "aria-invalid"?: boolean }>({});

interface FieldProps {
  label: string;
  hint?: ComponentChildren;
  error?: string;
  children: ComponentChildren;
}

/** Gives the one control inside it a label, a hint and an error. */
export function Field({ label, hint, error, children }: FieldProps) {
  const id = useId();
  const note = error || hint;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <Control.Provider value={{ id, "aria-describedby": note ? `${id}-note` : undefined, "aria-invalid": !!error }}>
        {children}
      </Control.Provider>
      {note && (
        <p id={`${id}-note`} class={error ? "hint bad" : "hint"}>
          {note}
        </p>
      )}
    </div>
  );
}

interface ControlProps<T> {
  value: T;
  onChange: (value: T) => void;
  /** The accessible name of a control that is not inside a Field. */
  label?: string;
  disabled?: boolean;
  required?: boolean;
}

interface InputProps extends ControlProps<string> {
  type?: "text" | "password" | "number" | "date" | "datetime-local" | "url";
  placeholder?: string;
  mono?: boolean;
  min?: number | string;
  max?: number | string;
  step?: number | "any";
  autocomplete?: string;
  /** Values to suggest. */
  suggestions?: string[];
}

export function Input({ onChange, label, mono, suggestions, type = "text", ...rest }: InputProps) {
  const list = useId();
  return (
    <>
      <input
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        {...useContext(Control)}
        {...rest}
        type={type as "text"}
        list={suggestions && list}
        class={mono ? "control mono" : "control"}
        aria-label={label}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
      {suggestions && (
        <datalist id={list}>
          {suggestions.map((value) => (
            <option key={value} value={value} />
          ))}
        </datalist>
      )}
    </>
  );
}

export function TextArea({ onChange, label, ...rest }: ControlProps<string> & { rows?: number; placeholder?: string }) {
  return (
    <textarea
      rows={3}
      spellcheck={false}
      {...useContext(Control)}
      {...rest}
      class="control mono"
      aria-label={label}
      onInput={(event) => onChange(event.currentTarget.value)}
    />
  );
}

/** Options are pairs of a value and its label. */
export function Select<T extends string>(props: ControlProps<T> & { options: (readonly [T, string])[] }) {
  const { onChange, label, options, ...rest } = props;
  return (
    <select
      {...useContext(Control)}
      {...rest}
      class="control"
      aria-label={label}
      onChange={(event) => onChange(event.currentTarget.value as T)}
    >
      {options.map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  );
}

export function Checkbox({ value, onChange, label, hint, disabled }: ControlProps<boolean> & { hint?: string }) {
  return (
    <label class="check">
      <input type="checkbox" checked={value} disabled={disabled} onChange={(e) => onChange(e.currentTarget.checked)} />
      <span>
        {label}
        {hint && <span class="hint">{hint}</span>}
      </span>
    </label>
  );
}

/** Radio buttons as cards. Options are a value, its label and an explanation. */
export function Choice<T extends string>(props: ControlProps<T> & { options: (readonly [T, string, string?])[] }) {
  const name = useId();
  return (
    <fieldset class="choice" disabled={props.disabled}>
      <legend>{props.label}</legend>
      {props.options.map(([value, text, hint]) => (
        <label class="check" key={value}>
          <input type="radio" name={name} checked={value === props.value} onChange={() => props.onChange(value)} />
          <span>
            {text}
            {hint && <span class="hint">{hint}</span>}
          </span>
        </label>
      ))}
    </fieldset>
  );
}

/** A few short options side by side, such as time ranges. */
export function Segmented<T extends string>(props: ControlProps<T> & { options: (readonly [T, string])[] }) {
  return (
    <fieldset class="segmented" aria-label={props.label}>
      {props.options.map(([value, text]) => (
        <button type="button" key={value} aria-pressed={value === props.value} onClick={() => props.onChange(value)}>
          {text}
        </button>
      ))}
    </fieldset>
  );
}

/** The filter of a list. The "/" key focuses it. */
export function Filter({ value, onChange, label }: ControlProps<string> & { label: string }) {
  return (
    <div class="filter">
      <Icon icon={Search} />
      <input
        type="search"
        class="control"
        aria-label={label}
        placeholder={label}
        spellcheck={false}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </div>
  );
}

export type Pair = [name: string, value: string];

/** Edits names and values, such as tags. noun is what one row is called. */
export function Pairs({ value, onChange, label, noun }: ControlProps<Pair[]> & { noun: string }) {
  return (
    <fieldset class="pairs stack tight">
      {label && <legend>{label}</legend>}
      {value.map(([name, text], i) => (
        <div class="row" key={i}>
          <Input
            label={`Name of ${noun} ${i + 1}`}
            placeholder="Name"
            required
            value={name}
            onChange={(v) => onChange(value.with(i, [v, text]))}
          />
          <Input
            label={`Value of ${noun} ${i + 1}`}
            placeholder="Value"
            value={text}
            onChange={(v) => onChange(value.with(i, [name, v]))}
          />
          <Button
            kind="quiet"
            icon={X}
            label={`Remove ${noun} ${i + 1}`}
            onClick={() => onChange(value.toSpliced(i, 1))}
          />
        </div>
      ))}
      <div>
        <Button icon={Plus} onClick={() => onChange([...value, ["", ""]])}>
          Add {noun}
        </Button>
      </div>
    </fieldset>
  );
}
