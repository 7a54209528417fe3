import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Permission } from "../lib/permissions";
import { reloadAll } from "../lib/query";
import { Button } from "./Button";
import { type Commands, ShowCommand } from "./Command";
import { ErrorNotice } from "./States";
import { toast } from "./Toast";

export interface Submit {
  /** Makes the change. The form shows what it throws. */
  onSubmit: () => Promise<unknown>;
  /** The message after a success. */
  done?: string;
}

export function useSubmit({ onSubmit, done }: Submit, onSuccess?: () => void) {
  const [state, setState] = useState<{ busy: boolean; error?: unknown }>({ busy: false });
  const submit = async (event: Event) => {
    event.preventDefault();
    if (state.busy) return;
    setState({ busy: true });
    try {
      await onSubmit();
      setState({ busy: false });
      onSuccess?.();
      if (done) toast(done);
    } catch (error) {
      setState({ busy: false, error });
    }
    // A failed request may have taken effect too.
    reloadAll();
  };
  // An error is about the input that was submitted.
  const edited = () => state.error !== undefined && setState({ busy: false });
  return { ...state, submit, edited };
}

interface Props extends Submit {
  submit?: string;
  command: Commands;
  needs?: Permission;
  /** Further buttons, beside the submit button. */
  actions?: ComponentChildren;
  children: ComponentChildren;
}

/** A form inside a page or a drawer. */
export function Form({ submit = "Save", command, needs, actions, children, ...action }: Props) {
  const form = useSubmit(action);
  return (
    <form class="form stack" onSubmit={form.submit} onInput={form.edited}>
      {children}
      <ErrorNotice error={form.error} />
      <div class="row wrap">
        <Button type="submit" kind="primary" busy={form.busy} needs={needs}>
          {submit}
        </Button>
        {actions}
      </div>
      <ShowCommand command={command} />
    </form>
  );
}
