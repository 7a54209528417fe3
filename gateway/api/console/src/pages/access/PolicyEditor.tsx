import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useQuery } from "../../lib/query";
import { Icon } from "../../ui/Icon";
import { ErrorNotice, Skeleton, toneIcons } from "../../ui/States";
import { Status } from "../../ui/Values";
import type { Editor } from "./codemirror";
import { checkPolicy, type PolicyKind } from "./policy";
import { useDebounced } from "./useDebounced";
import "./policy.css";

interface Props {
  value: string;
  onChange: (value: string) => void;
  kind: PolicyKind;
  /** The bucket that a bucket policy is for. */
  bucket?: string;
}

/** Edits a policy as JSON, with completion. The server finds its errors while the user types. */
export function PolicyEditor({ value, onChange, kind, bucket }: Props) {
  const host = useRef<HTMLDivElement>(null);
  const latest = useRef({ value, onChange });
  latest.current = { value, onChange };
  const [editor, setEditor] = useState<Editor>();
  const library = useQuery(() => import("./codemirror"), [], { manual: true });
  useEffect(() => {
    if (!library.data || !host.current) return;
    const created = library.data.createEditor(host.current, {
      value: latest.current.value,
      onChange: (text) => {
        // The editor makes no input event for its own commands, and the dialog must know of each edit.
        if (text !== latest.current.value) host.current?.dispatchEvent(new Event("input", { bubbles: true }));
        latest.current.onChange(text);
      },
      label: "Policy document",
      kind,
      bucket,
    });
    setEditor(created);
    return created.destroy;
  }, [library.data, kind, bucket]);
  useLayoutEffect(() => editor?.setValue(value), [editor, value]);

  const checked = useDebounced(value);
  const request = { PolicyDocument: checked, Kind: kind, Bucket: bucket };
  const check = useQuery(async (signal) => (checked ? checkPolicy(request, signal) : undefined), [request], {
    manual: true,
  });
  // The last report stays until the next one arrives, so that the layout does not jump.
  const shown = useRef(check.data);
  if (check.updated || check.error) shown.current = check.data;
  const report = shown.current;
  useEffect(() => editor?.mark(report?.Problems ?? []), [editor, report]);

  return (
    <div class="stack tight">
      <ErrorNotice error={library.error ?? check.error} retry={library.error ? library.reload : check.reload} />
      <div class="policy-editor">
        {!editor && <Skeleton rows={4} />}
        <div ref={host} />
      </div>
      <div class="policy-problems" role="status">
        {report?.Problems.map((problem) => {
          const tone = problem.Severity === "error" ? "bad" : "warn";
          return (
            <button type="button" key={problem.Offset + problem.Message} onClick={() => editor?.goTo(problem.Offset)}>
              <Icon icon={toneIcons[tone]} size={14} class={tone} />
              <span>
                <strong>
                  {tone === "bad" ? "Error" : "Warning"} in line {problem.Line}:
                </strong>{" "}
                {problem.Message}
              </span>
            </button>
          );
        })}
        <div class="row wrap">
          {report?.Problems.length === 0 && <Status tone="good">The policy is valid</Status>}
          {report?.Public && <Status tone="warn">It makes the bucket public</Status>}
          <span class="hint policy-keys">
            <kbd>Ctrl</kbd> <kbd>Space</kbd> inside quotes suggests names
          </span>
        </div>
      </div>
    </div>
  );
}
