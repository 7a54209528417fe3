// Short messages about results, and the live region for screen readers.
import { signal } from "@preact/signals";
import { CircleAlert, CircleCheck, Info, X } from "lucide";
import { useEffect, useRef } from "preact/hooks";
import { isAborted, isOffline, messageOf } from "../lib/http";
import { reloadAll } from "../lib/query";
import { Icon } from "./Icon";

const icons = { good: CircleCheck, info: Info, bad: CircleAlert };

interface Message {
  id: number;
  text: string;
  tone: keyof typeof icons;
  undo?: () => void;
}

const shown = signal<Message[]>([]);
const spoken = signal("");
let lastID = 0;

/** Reports a result to screen readers only. */
export function announce(text: string): void {
  spoken.value = text;
}

function dismiss(message: Message): void {
  shown.value = shown.value.filter((m) => m !== message);
}

/** Dismisses a message after a while, but not from under the pointer or the focus. */
function expire(message: Message, ms: number): void {
  const inUse = () => message.undo && document.querySelector(".toast:is(:hover, :focus-within)");
  setTimeout(() => (inUse() ? expire(message, 2000) : dismiss(message)), ms);
}

/** Shows a message, with the button Undo if `undo` is given. Errors stay until the user dismisses them. */
export function toast(text: string, tone: Message["tone"] = "good", undo?: () => void): void {
  const message = { id: ++lastID, text, tone, undo };
  const plain = shown.value.filter((m) => !m.undo && m.text !== text).slice(-2);
  shown.value = [...shown.value.filter((m) => m.undo || plain.includes(m)), message];
  announce(undo ? `${text}. Undo is available.` : text);
  if (tone !== "bad") expire(message, undo ? 20_000 : 5000);
}

export function toastError(error: unknown): void {
  if (!isAborted(error)) toast(messageOf(error), "bad");
}

/** Runs a change that needs no form, reports its result, and reloads the page's data. */
export async function runAction(action: () => Promise<unknown>, done: string): Promise<void> {
  await action().then(() => toast(done), toastError);
  reloadAll();
}

/** Returns the action of an Undo, which is offered again if the server could not be reached. */
export function undoAction(action: () => Promise<unknown>, done: string): () => Promise<void> {
  const run = async () => {
    await action().then(
      () => toast(done),
      (error: unknown) => toast(messageOf(error), "bad", isOffline(error) ? run : undefined),
    );
    reloadAll();
  };
  return run;
}

export function Toasts() {
  const ref = useRef<HTMLDivElement>(null);
  // Showing the popover again puts it above a dialog that opened in the meantime.
  useEffect(() => {
    ref.current?.togglePopover(false);
    ref.current?.togglePopover(shown.value.length > 0);
  }, [shown.value]);
  return (
    <>
      <div class="sr-only" role="status">
        {spoken.value}
      </div>
      <div class="toasts" popover="manual" ref={ref}>
        {shown.value.map((message) => (
          <div class={`toast ${message.tone}`} key={message.id}>
            <Icon icon={icons[message.tone]} />
            <span>{message.text}</span>
            {message.undo && (
              <button
                type="button"
                class="button plain"
                onClick={() => {
                  dismiss(message);
                  message.undo?.();
                }}
              >
                Undo
              </button>
            )}
            <button type="button" class="button quiet square" aria-label="Dismiss" onClick={() => dismiss(message)}>
              <Icon icon={X} />
            </button>
          </div>
        ))}
      </div>
    </>
  );
}
