// The card with a folder's objects: toolbar, rows, footer, and the states without rows.

import { CloudOff, FolderOpen, Lock, ScanSearch, SearchX, Trash2, Upload } from "lucide";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Bucket } from "../../../lib/buckets";
import { exactTime, visible } from "../../../lib/format";
import { isDenied, messageOf } from "../../../lib/http";
import { navigate, param, setParams, withParams } from "../../../lib/router";
import { Button, LinkButton } from "../../../ui/Button";
import { Empty, ErrorNotice, Notice, Skeleton } from "../../../ui/States";
import { sentence } from "../../cluster/Health";
import { type Actions, actionsFor } from "../actions";
import { selectionOf } from "../bulk/selection";
import { uploadCommand } from "../commands";
import { compareKeys, parentOf } from "../keys";
import { imageOf } from "../Lightbox";
import { type Entry, hasCode } from "../store";
import { chooseUpload } from "../upload/choose";
import { AccessibleFolders } from "./AccessibleFolders";
import { FoundFooter, ListingFooter, SelectionBar } from "./Footer";
import { Gallery } from "./Gallery";
import { type Cursor, Grid } from "./Grid";
import { useMarks } from "./marks";
import type { Rows } from "./rows";
import { closeSearch, openSearch, Toolbar } from "./Toolbar";
import { folderHref, sourceOf, type View } from "./view";

interface Props {
  view: View;
  source: Rows;
  bucket?: Bucket;
  /** Why the user cannot upload here, if that is so. */
  uploadRefusal?: string;
}

const noRows: Entry[] = [];

export function Browser(props: Props) {
  const { view, source, bucket } = props;
  const { folder, filter } = view;
  const { listing, find, error, complete, id } = source;
  const rows = source.rows ?? noRows;
  const { window, loadedAt } = listing.state.value;
  const card = useRef<HTMLElement>(null);
  const grid = () => card.current?.querySelector<HTMLElement>("[role=grid]");
  const [position, setPosition] = useState<{ id: string; cursor: Cursor }>();
  const setCursor = (cursor: Cursor) => setPosition({ id, cursor });
  const marks = useMarks({
    bucket: sourceOf(view),
    readAll: source.all,
    folder,
    rows,
    complete,
    id,
    prefix: find ? undefined : folder + filter,
  });
  const context = { view, bucket, onGone: marks.clear };
  const actionsOf = (row: Entry): Actions => {
    const actions = actionsFor(selectionOf(sourceOf(view), folder, [row]), context);
    // Without versions, nothing is left of a deleted folder but what soft delete keeps.
    return row.emptied && bucket?.Versioning === "Disabled" ? { recover: actions.recover } : actions;
  };
  const selected = marks.selection && actionsFor(marks.selection, context);

  // The element that has the focus goes when another folder opens or the selection ends.
  const hadFocus = useRef(false);
  useLayoutEffect(() => {
    const lost = document.activeElement === document.body || document.activeElement === card.current;
    if (hadFocus.current && lost) (grid() ?? card.current)?.focus({ preventScroll: true });
  });

  const jump = async (to: "start" | "end") => {
    const loaded = find || (to === "start" ? window?.after === "" : window?.next === null);
    if (!loaded) await (to === "start" ? listing.goTo("") : listing.goToEnd());
    const entries = loaded ? rows : listing.state.value.window?.entries.filter((entry) => entry.key !== folder);
    const row = entries?.at(to === "start" ? 0 : -1);
    if (row) setCursor({ key: row.key });
  };
  const goTo = async (name: string) => {
    const key = folder + name;
    if (!complete) await listing.goTo(compareKeys(key, folder + filter) > 0 ? key : "");
    const entries = listing.state.value.window?.entries ?? [];
    const row = entries.find((entry) => compareKeys(entry.key, key) >= 0) ?? entries.at(-1);
    if (row) setCursor({ key: row.key, top: true });
    grid()?.focus();
  };

  const cursor = position?.id === id ? position.cursor : undefined;
  const hrefOf = (row: Entry) =>
    row.kind === "folder" ? folderHref(view, row.key) : withParams({ key: row.key, version: "" });
  const onEdge = (edge: "start" | "end") => find || (edge === "start" ? listing.loadPrevious() : listing.loadNext());

  const blocked = isDenied(error) || hasCode(error, "NoSuchBucket");
  const hasRows = !blocked && rows.length > 0;
  const footer = () => {
    if (marks.selection && selected) {
      const whole = marks.all && !find ? filter : undefined;
      return <SelectionBar selection={marks.selection} filter={whole} actions={selected} onClear={marks.clear} />;
    }
    if (find) return <FoundFooter finder={find.finder} order={view.order} shallow={!view.search} />;
    return window && hasRows && <ListingFooter window={window} rows={rows} onJump={jump} onGoTo={goTo} />;
  };
  const age = hasRows && !find && loadedAt ? `Showing data from ${exactTime(loadedAt)}.` : undefined;
  return (
    <section
      class="card object-browser"
      aria-label="Folder"
      ref={card}
      tabIndex={-1}
      onFocusIn={() => {
        hadFocus.current = true;
      }}
    >
      <Toolbar
        view={view}
        versions={bucket !== undefined && bucket.Versioning !== "Disabled"}
        loading={source.loading}
        images={rows.some((row) => imageOf(view.bucket, row))}
      />
      {!blocked && <ErrorNotice error={error} retry={source.retry} note={age} />}
      {listing.omitted !== undefined && (isDenied(listing.omitted) || bucket?.Versioning === "Disabled") && (
        <Notice tone="warn" title="Objects that only soft delete keeps are not shown">
          {sentence(messageOf(listing.omitted))}
        </Notice>
      )}
      {hasRows && view.gallery ? (
        <Gallery
          key={id}
          bucket={sourceOf(view)}
          folder={folder}
          rows={rows}
          marks={marks}
          first={cursor?.key}
          onFirst={(key) => setCursor({ key })}
          hrefOf={hrefOf}
          onEdge={onEdge}
        />
      ) : hasRows ? (
        <div class={error === undefined ? "loaded" : "loaded stale"}>
          <Grid
            key={id}
            folder={folder}
            rows={rows}
            offset={find ? 0 : (window?.offset ?? null)}
            total={complete ? rows.length : null}
            cursor={cursor}
            onCursor={setCursor}
            marks={marks}
            openKey={param("key")}
            order={view.order}
            onOrder={(order) => setParams({ sort: order === "key" ? "" : order })}
            hrefOf={hrefOf}
            menuOf={(row) => Object.values(actionsOf(row))}
            onDelete={(row) => (selected ?? actionsOf(row)).delete?.run()}
            onParent={() => folder && navigate(folderHref(view, parentOf(folder)))}
            onJump={jump}
            onEdge={onEdge}
          />
        </div>
      ) : (
        <div class="object-state">
          <NoRows {...props} />
        </div>
      )}
      {!blocked && footer()}
    </section>
  );
}

function NoRows({ view, source, bucket, uploadRefusal }: Props) {
  const { folder, filter } = view;
  const { error, rows, find, complete } = source;
  if ((view.at || view.kept) && (isDenied(error) || hasCode(error, "NoSuchBucket"))) {
    return (
      <Empty icon={isDenied(error) ? Lock : SearchX} title="These objects cannot be shown">
        {sentence(messageOf(error))}
      </Empty>
    );
  }
  if (hasCode(error, "NoSuchBucket")) {
    return (
      <Empty
        icon={SearchX}
        title="There is no such bucket"
        action={<LinkButton href="#/buckets">Show all buckets</LinkButton>}
      >
        Check the name {visible(view.bucket)}. The bucket may have been deleted.
      </Empty>
    );
  }
  if (isDenied(error)) {
    const action = view.withDeleted && !find ? "s3:ListBucketVersions" : "s3:ListBucket";
    return (
      <>
        <Empty icon={Lock} title={`You do not have permission to list this ${folder ? "folder" : "bucket"}`}>
          You need the permission {action} on {view.bucket}
          {folder && ` for the prefix ${visible(folder + filter)}`}.
          {uploadRefusal === "" && " You can still upload here."}
        </Empty>
        <AccessibleFolders view={view} bucket={bucket} />
      </>
    );
  }
  if (error !== undefined) return <Empty icon={CloudOff} title="The objects could not be listed" />;
  if (!rows) return <Skeleton rows={10} />;
  if (find) {
    const back = <Button onClick={closeSearch}>{view.search ? "Clear search" : "Sort by name"}</Button>;
    const title = view.search ? "Nothing matches the search" : "This folder has only folders";
    return (
      <Empty icon={SearchX} title={complete ? title : "Nothing was found before the search stopped"} action={back} />
    );
  }
  if (view.kept) return <Empty icon={Trash2} title="No deleted objects here" />;
  if (filter) {
    const actions = (
      <>
        <Button kind="primary" icon={ScanSearch} onClick={() => openSearch(view)}>
          Find in all names
        </Button>
        <Button onClick={() => setParams({ prefix: folder, filter: "" })}>Clear filter</Button>
      </>
    );
    return (
      <Empty icon={SearchX} title={`No name begins with "${visible(filter)}"`} action={actions}>
        The filter is case-sensitive. Find looks at any part of a name, also in subfolders.
      </Empty>
    );
  }
  if (view.at) return <Empty icon={FolderOpen} title="There were no objects here" />;
  const upload = (
    <Button
      kind="primary"
      icon={Upload}
      unavailable={uploadRefusal}
      onClick={() => chooseUpload(view.bucket, folder, "files")}
    >
      Upload files
    </Button>
  );
  return (
    <Empty
      icon={FolderOpen}
      title={folder ? "This folder is empty" : "This bucket is empty"}
      action={upload}
      command={uploadCommand(view.bucket, folder, "files")}
    >
      Drop files or folders anywhere on this page.
    </Empty>
  );
}
