// The JSON editor for policies. It is large, so PolicyEditor loads it on first use.
import {
  autocompletion,
  type CompletionContext,
  type CompletionResult,
  closeBrackets,
  closeBracketsKeymap,
} from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { bracketMatching, HighlightStyle, indentOnInput, syntaxHighlighting, syntaxTree } from "@codemirror/language";
import { setDiagnostics } from "@codemirror/lint";
import { EditorView, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { listBuckets } from "../../lib/buckets";
import { user } from "../../lib/session";
import { type PolicyKind, type Problem, vocabulary } from "./policy";

interface Options {
  value: string;
  onChange: (value: string) => void;
  label: string;
  kind: PolicyKind;
  bucket?: string;
}

/** Lists what fits at a path of property names. isName says that a property's name is being typed. */
async function words(path: string[], isName: boolean, { kind, bucket }: Options): Promise<string[]> {
  const [, field = "", operator] = path;
  if (isName) {
    if (path.length === 0) return ["Version", "Statement", "Id"];
    if (field === "Condition") return (await vocabulary())[operator ? "ConditionKeys" : "ConditionOperators"];
    if (field) return field.endsWith("Principal") ? ["AWS", "Federated", "Service", "CanonicalUser"] : [];
    const negatable = [
      "Action",
      ...(kind === "identity" ? [] : ["Principal"]),
      ...(kind === "trust" ? [] : ["Resource"]),
    ];
    return ["Sid", "Effect", "Condition", ...negatable.flatMap((name) => [name, `Not${name}`])];
  }
  if (path[0] === "Version") return ["2012-10-17"];
  if (field === "Effect") return ["Allow", "Deny"];
  if (field.endsWith("Principal"))
    return ["*", ...["root", "user/", "role/"].map((s) => `arn:aws:iam::${user().account}:${s}`)];
  if (field.endsWith("Action")) {
    const service = { identity: "", bucket: "s3:", trust: "sts:" }[kind];
    return ["s3:*", ...(await vocabulary()).Actions].filter((action) => action.startsWith(service));
  }
  if (!field.endsWith("Resource")) return [];
  const names = bucket ? [bucket] : (await listBuckets()).map((b) => b.Name);
  return names.flatMap((name) => [`arn:aws:s3:::${name}`, `arn:aws:s3:::${name}/*`]);
}

async function complete({ state, pos }: CompletionContext, options: Options): Promise<CompletionResult | null> {
  const node = syntaxTree(state).resolveInner(pos, -1);
  const isName = node.name === "PropertyName";
  if ((!isName && node.name !== "String") || pos === node.to) return null;
  const path: string[] = [];
  for (let outer = isName ? node.parent?.parent : node.parent; outer; outer = outer.parent) {
    const name = outer.name === "Property" && outer.firstChild;
    if (name) path.unshift(state.sliceDoc(name.from + 1, name.to - 1));
  }
  const found = await words(path, isName, options).catch(() => []);
  return { from: node.from + 1, options: found.map((label) => ({ label })), validFor: /^[^"]*$/ };
}

const colours = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--info)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warn)" },
]);

/** Chromium replaces highlighted text with inline styles, which the content security policy forbids. */
function replaceSelection(event: InputEvent, view: EditorView): boolean {
  const selection = getSelection();
  if (event.inputType !== "insertText" || event.data === null || !selection || selection.isCollapsed) return false;
  const range = selection.getRangeAt(0);
  // The editor's own selection can extend beyond the lines that are rendered.
  const { from, to } = view.state.selection.main.empty
    ? {
        from: view.posAtDOM(range.startContainer, range.startOffset),
        to: view.posAtDOM(range.endContainer, range.endOffset),
      }
    : view.state.selection.main;
  const insert = view.state.toText(event.data);
  view.dispatch({
    changes: { from, to, insert },
    selection: { anchor: from + insert.length },
    userEvent: "input.type",
  });
  return true;
}

export function createEditor(parent: HTMLElement, options: Options) {
  const view = new EditorView({
    parent,
    doc: options.value,
    extensions: [
      EditorView.cspNonce.of(document.querySelector("script")?.nonce ?? ""),
      EditorView.contentAttributes.of({ "aria-label": options.label, tabindex: "0" }),
      EditorView.lineWrapping,
      EditorView.updateListener.of((update) => update.docChanged && options.onChange(update.state.doc.toString())),
      EditorView.domEventHandlers({ beforeinput: replaceSelection }),
      lineNumbers(),
      history(),
      json(),
      indentOnInput(),
      bracketMatching(),
      closeBrackets(),
      syntaxHighlighting(colours),
      autocompletion({ override: [(context) => complete(context, options)], icons: false }),
      // Tab is not bound, so that it leaves the editor.
      keymap.of([...closeBracketsKeymap, ...defaultKeymap, ...historyKeymap]),
    ],
  });
  const within = (offset: number) => Math.min(offset, view.state.doc.length);
  return {
    setValue(insert: string) {
      if (insert !== view.state.doc.toString())
        view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert } });
    },
    mark(problems: Problem[]) {
      const diagnostics = problems.map((p) => ({
        from: within(p.Offset),
        to: within(p.Offset + p.Length),
        severity: p.Severity,
        message: p.Message,
      }));
      view.dispatch(setDiagnostics(view.state, diagnostics));
    },
    goTo(offset: number) {
      view.dispatch({ selection: { anchor: within(offset) }, scrollIntoView: true });
      view.focus();
    },
    destroy: () => view.destroy(),
  };
}

export type Editor = ReturnType<typeof createEditor>;
