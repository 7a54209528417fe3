import type { ComponentChildren } from "preact";
import { count, visible } from "../../lib/format";
import { Button } from "../../ui/Button";
import { Notice } from "../../ui/States";

interface Props {
  /** One of the keys that exist, and how many have been found. */
  example: string;
  number?: number;
  answer: (replace: boolean) => void;
  children?: ComponentChildren;
}

/** Asks whether an upload, copy or move may replace existing objects. */
export function ExistsQuestion({ example, number = 1, answer, children }: Props) {
  return (
    <div role="alert">
      <Notice tone="warn" title={number > 1 ? `${count(number)} objects already exist` : "An object already exists"}>
        <p>
          <code>{visible(example)}</code>
          {number > 1 && " and others"}
        </p>
        <p>Your answer also applies to any others that exist.</p>
        {children}
        <div class="row wrap notice-buttons">
          <Button onClick={() => answer(false)}>Skip existing</Button>
          <Button onClick={() => answer(true)}>Replace existing</Button>
        </div>
      </Notice>
    </div>
  );
}
