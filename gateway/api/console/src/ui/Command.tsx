import { Terminal } from "lucide";
import { CopyButton } from "./Button";
import { Icon } from "./Icon";

/** Text in a monospace block, with a button that copies it. */
export function CodeBlock({ text, label = "Copy" }: { text: string; label?: string }) {
  return (
    <div class="code-block">
      <pre>{text}</pre>
      <CopyButton text={text} label={label} />
    </div>
  );
}

/** One command or several. A function may throw while the form that it reads is incomplete. */
export type Commands = string | string[] | (() => string | string[]);

export function CommandBlock({ command }: { command: Commands }) {
  try {
    const lines = typeof command === "function" ? command() : command;
    return <CodeBlock text={[lines].flat().join("\n")} label="Copy command" />;
  } catch {
    return <p class="muted">Complete the form to see the command.</p>;
  }
}

/** The equivalent command, folded away. */
export function ShowCommand({ command }: { command: Commands }) {
  return (
    <details class="show-command">
      <summary>
        <Icon icon={Terminal} />
        Show command
      </summary>
      <CommandBlock command={command} />
    </details>
  );
}
