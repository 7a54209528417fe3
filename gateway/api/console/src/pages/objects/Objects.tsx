// The page with a bucket's objects, and beside them the details of one.

import { FileUp, FolderPlus, FolderUp, History, Upload } from "lucide";
import { findBucket } from "../../lib/buckets";
import { visible } from "../../lib/format";
import { useRefusal } from "../../lib/permissions";
import { useQuery } from "../../lib/query";
import { navigate, param } from "../../lib/router";
import { Button } from "../../ui/Button";
import { openDialog } from "../../ui/Dialog";
import { Icon } from "../../ui/Icon";
import { Menu, type MenuItem } from "../../ui/Menu";
import { BucketPage } from "../buckets/BucketPage";
import { timelineHref } from "../history/groups";
import { Past } from "../history/Past";
import { undoRight } from "../history/state";
import { actionsFor } from "./actions";
import { findCommand, listCommand, uploadCommand } from "./commands";
import { NewFolderDialog } from "./FolderDialogs";
import { Browser } from "./list/Browser";
import { useRows } from "./list/rows";
import { currentView, type View } from "./list/view";
import { ObjectDrawer } from "./object/ObjectDrawer";
import { chooseUpload, useDrop } from "./upload/choose";
import "./objects.css";

/** Stands for a new key at the top of a bucket. Without a key, a permission in any folder would count. */
const anyName = "new-object";

export function Objects({ name }: { name: string }) {
  const view = currentView(name);
  return view.at || view.kept ? <Past view={view} /> : <Current view={view} />;
}

function Current({ view }: { view: View }) {
  const { bucket: name, folder, filter, withDeleted } = view;
  const bucket = useQuery((signal) => findBucket(name, signal), [name]).data;
  const source = useRows(view);
  const refusal = useRefusal({ action: "s3:PutObject", resource: `${name}/${folder || anyName}` });
  // A policy can allow only some names in this folder. Then the server decides for each file.
  const someNames = bucket?.Prefixes?.some(
    ({ Prefix, Write }) => Write && Prefix.startsWith(folder) && !Prefix.slice(folder.length).includes("/"),
  );
  const uploadRefusal = someNames ? "" : refusal;
  const dragging = useDrop(name, folder, uploadRefusal);

  const upload = (kind: "files" | "folder"): MenuItem => ({
    label: `Upload ${kind}`,
    icon: kind === "files" ? FileUp : FolderUp,
    unavailable: uploadRefusal,
    command: uploadCommand(name, folder, kind),
    run: () => chooseUpload(name, folder, kind),
  });
  const whole = actionsFor({ bucket: name, folder, entries: [], prefixes: [folder] }, { view, bucket });
  const changes = useRefusal(undoRight("Read", name, folder)) === "" && {
    label: "Recent changes",
    icon: History,
    run: () => navigate(timelineHref(name, folder)),
  };
  const actions = (
    <>
      <Button
        icon={FolderPlus}
        unavailable={uploadRefusal}
        onClick={() => openDialog(<NewFolderDialog bucket={name} folder={folder} />)}
      >
        <span class="word">New folder</span>
      </Button>
      <Menu class="button primary upload-menu" icon={Upload} items={[upload("files"), upload("folder")]}>
        <span class="word">Upload</span>
      </Menu>
      <Menu
        class="button plain square"
        label={folder ? "Actions for this folder" : "Actions for all objects"}
        items={[whole.download, whole.export, whole.size, changes]}
      />
    </>
  );
  const command = source.find ? findCommand(source.find.request) : listCommand(name, folder + filter, withDeleted);
  return (
    <BucketPage name={name} bucket={bucket} actions={actions} command={command} fill>
      <Browser view={view} source={source} bucket={bucket} uploadRefusal={uploadRefusal} />
      {param("key") && (
        <ObjectDrawer key={param("key")} view={view} rows={source.rows} bucket={bucket} objectKey={param("key")} />
      )}
      {dragging && (
        <div class="drop-target">
          <Icon icon={Upload} size={32} />
          <strong>{uploadRefusal || `Drop to upload to ${visible(`${name}/${folder}`)}`}</strong>
        </div>
      )}
    </BucketPage>
  );
}
