// Above the list: the path, the filter and the search form.

import {
  Check,
  ChevronRight,
  Clock,
  Database,
  History,
  Images,
  Pencil,
  RotateCw,
  ScanSearch,
  SlidersHorizontal,
  X,
} from "lucide";
import { Fragment } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useRefusal } from "../../../lib/permissions";
import { reloadAll } from "../../../lib/query";
import { navigate, setParams, withParams } from "../../../lib/router";
import { Button, CopyButton } from "../../../ui/Button";
import { openDialog } from "../../../ui/Dialog";
import { Field, Filter, Input, Select } from "../../../ui/Field";
import { Icon } from "../../../ui/Icon";
import { Name } from "../../../ui/Values";
import { ChooseMoment } from "../../history/ChooseMoment";
import { undoRight } from "../../history/state";
import { s3URI } from "../commands";
import { ancestorsOf, nameOf } from "../keys";
import { folderHref, type SearchFields, searchFields, sourceOf, type View } from "./view";

export function openSearch({ folder, filter }: View): void {
  navigate(withParams({ prefix: folder, search: "1", name: filter, filter: undefined, deleted: undefined }));
}

export function closeSearch(): void {
  navigate(withParams({ ...Object.fromEntries(searchFields.map((name) => [name, ""])), search: "", sort: "" }));
}

interface Props {
  view: View;
  /** Whether the bucket may have delete markers, and whether the list has images. */
  versions: boolean;
  images: boolean;
  loading: boolean;
}

export function Toolbar({ view, versions, images, loading }: Props) {
  const { bucket, folder, gallery } = view;
  const deleted = view.withDeleted || view.kept;
  const mayBrowse = useRefusal(undoRight("Read", bucket, folder)) === "";
  return (
    <>
      <div class="object-toolbar">
        <Path view={view} />
        {(images || gallery) && (
          <Button
            class="gallery-switch"
            icon={Images}
            aria-pressed={gallery}
            onClick={() => setParams({ gallery: gallery ? "" : "1" })}
          >
            <span class="word">Gallery</span>
          </Button>
        )}
        {!view.search && (
          <div class="object-tools">
            <PrefixFilter view={view} />
            {!view.kept && (
              <Button icon={ScanSearch} onClick={() => openSearch(view)}>
                <span class="word">Find</span>
              </Button>
            )}
            {!view.at && (versions || deleted || mayBrowse) && (
              <Button
                icon={deleted ? Check : History}
                aria-pressed={deleted}
                onClick={() => setParams({ deleted: deleted ? "" : "1", kept: "" })}
              >
                <span class="word">Show deleted</span>
              </Button>
            )}
            {mayBrowse && (
              <Button icon={Clock} onClick={() => openDialog(<ChooseMoment bucket={bucket} folder={folder} />)}>
                <span class="word">As of</span>
              </Button>
            )}
            <Button kind="quiet" icon={RotateCw} label="Refresh" class={loading ? "loading" : ""} onClick={reloadAll} />
          </div>
        )}
      </div>
      {view.search && <SearchForm view={view} fields={view.search} />}
    </>
  );
}

/** A folder's name without its slash, unless nothing else of it would be visible. */
const labelOf = (folder: string) => (nameOf(folder).slice(0, -1).trim() ? nameOf(folder).slice(0, -1) : nameOf(folder));

function Path({ view }: { view: View }) {
  const { bucket, folder } = view;
  const [draft, setDraft] = useState<string>();
  const box = useRef<HTMLDivElement>(null);
  const editing = draft !== undefined;
  const wasEditing = useRef(false);
  useLayoutEffect(() => {
    if (editing || wasEditing.current) box.current?.querySelector<HTMLElement>("input, button")?.focus();
    wasEditing.current = editing;
  }, [editing]);

  const submit = (event: Event) => {
    event.preventDefault();
    const [, name = "", prefix = ""] = /^\s*(?:s3:\/\/)?([^/]*)\/?(.*)$/s.exec(draft ?? "") ?? [];
    navigate(folderHref({ ...view, bucket: name.trim() || bucket }, prefix));
    setDraft(undefined);
  };
  const cancel = (event: KeyboardEvent) => {
    if (event.key !== "Escape") return;
    event.stopPropagation();
    setDraft(undefined);
  };
  return (
    <div class="object-path" ref={box}>
      {editing ? (
        <form class="row grow" onSubmit={submit} onKeyDown={cancel}>
          <Input label="Path" mono required value={draft} onChange={setDraft} />
          <Button type="submit">Go</Button>
          <Button kind="quiet" icon={X} label="Cancel" onClick={() => setDraft(undefined)} />
        </form>
      ) : (
        <>
          <nav aria-label="Folders">
            <a href={folderHref(view, "")} aria-current={folder === "" ? "location" : undefined}>
              <Icon icon={Database} size={14} />
              <Name value={bucket} />
            </a>
            {ancestorsOf(folder).map((prefix) => (
              <Fragment key={prefix}>
                <Icon icon={ChevronRight} size={14} />
                <a href={folderHref(view, prefix)} aria-current={prefix === folder ? "location" : undefined}>
                  <Name value={labelOf(prefix)} />
                </a>
              </Fragment>
            ))}
          </nav>
          <Button kind="quiet" icon={Pencil} label="Edit path" onClick={() => setDraft(`${bucket}/${folder}`)} />
          <CopyButton text={s3URI(sourceOf(view), folder)} label="Copy S3 URI of the folder" />
        </>
      )}
    </div>
  );
}

/** Lists when the user pauses, so that typing a name is not a request for each letter. */
function PrefixFilter({ view }: { view: View }) {
  const [typed, setTyped] = useState<string>();
  useLayoutEffect(() => setTyped(undefined), [view.folder]);
  useEffect(() => {
    if (typed === undefined) return;
    const timer = setTimeout(() => {
      setParams({ prefix: view.folder, filter: typed });
      setTyped((latest) => (latest === typed ? undefined : latest));
    }, 150);
    return () => clearTimeout(timer);
  }, [typed]);
  return <Filter label="Filter by prefix" value={typed ?? view.filter} onChange={setTyped} />;
}

function SearchForm({ view, fields }: { view: View; fields: SearchFields }) {
  const [draft, setDraft] = useState(fields);
  const [more, setMore] = useState(Boolean(fields.larger || fields.smaller || fields.after || fields.before));
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => setDraft(fields), [JSON.stringify(fields)]);
  useLayoutEffect(() => form.current?.querySelector("input")?.focus(), []);
  const bind = (name: keyof SearchFields) => ({
    value: draft[name],
    onChange: (value: string) => setDraft({ ...draft, [name]: value }),
  });
  const submit = (event: Event) => {
    event.preventDefault();
    if (JSON.stringify(draft) === JSON.stringify(fields)) reloadAll();
    else setParams(draft);
  };
  return (
    <form
      class="object-search stack tight"
      aria-label="Find in this folder and its subfolders"
      ref={form}
      onSubmit={submit}
    >
      <div class="toolbar">
        <Filter label="Part of a name, or a pattern like *.jpg" {...bind("name")} />
        <Select
          label="Sort by"
          value={view.order}
          onChange={(sort) => setParams({ ...draft, sort: sort === "key" ? "" : sort })}
          options={[
            ["key", "By name"],
            ["largest", "Largest"],
            ["smallest", "Smallest"],
            ["newest", "Newest"],
            ["oldest", "Oldest"],
          ]}
        />
        <Button icon={SlidersHorizontal} aria-expanded={more} onClick={() => setMore(!more)}>
          <span class="word">Size and date</span>
        </Button>
        <Button type="submit" kind="primary">
          Find
        </Button>
        <Button kind="quiet" icon={X} label="Close search" onClick={closeSearch} />
      </div>
      {more && (
        <div class="search-fields">
          <Field label="At least">
            <Input placeholder="10 MiB" {...bind("larger")} />
          </Field>
          <Field label="At most">
            <Input placeholder="5 GiB" {...bind("smaller")} />
          </Field>
          <Field label="Modified since">
            <Input type="date" {...bind("after")} />
          </Field>
          <Field label="Modified before">
            <Input type="date" {...bind("before")} />
          </Field>
        </div>
      )}
    </form>
  );
}
