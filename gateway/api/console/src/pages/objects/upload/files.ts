// Turns what the user dropped or chose into a sequence of files with relative paths.

export interface LocalFile {
  /** Relative to the destination. That of an empty folder ends with "/". */
  path: string;
  /** An Error if the browser could not open the file or read the folder. */
  file: File | Error;
}

export interface LocalFiles {
  /** The files and folders at the top, by which the user recognizes the upload. */
  names: string[];
  files: AsyncIterable<LocalFile> | Iterable<LocalFile>;
}

/** The file or folder at the top of a relative path. */
export const topOf = (path: string): string => path.replace(/\/.*/s, "/");

export function chosenFiles(list: Iterable<File>): LocalFiles {
  const files = [...list].map((file) => ({ path: file.webkitRelativePath || file.name, file }));
  return { names: [...new Set(files.map(({ path }) => topOf(path)))], files };
}

/** Must be called during the drop event, after which the browser empties the transfer. */
export function droppedFiles(transfer: DataTransfer): LocalFiles {
  const dropped = [...transfer.items].flatMap((item): (File | FileSystemEntry)[] => {
    const entry = item.kind === "file" ? item.webkitGetAsEntry() : null;
    const found = entry?.isDirectory ? entry : (item.getAsFile() ?? entry);
    return found ? [found] : [];
  });
  async function* files(): AsyncGenerator<LocalFile> {
    for (const item of dropped) {
      if (item instanceof File) yield { path: item.name, file: item };
      else yield* walk(item, "");
    }
  }
  return { names: dropped.map((item) => (item instanceof File ? item.name : `${item.name}/`)), files: files() };
}

async function* walk(entry: FileSystemEntry, parent: string): AsyncGenerator<LocalFile> {
  if (entry.isFile) {
    yield await open(entry, parent);
    return;
  }
  const path = `${parent}${entry.name}/`;
  const reader = (entry as FileSystemDirectoryEntry).createReader();
  // readEntries returns a part of the folder at a time, and nothing at its end.
  for (let first = true; ; first = false) {
    const entries = await new Promise<FileSystemEntry[] | Error>((resolve) =>
      reader.readEntries(resolve, (error) => resolve(unreadable("folder", error))),
    );
    if (entries instanceof Error) {
      yield { path, file: entries };
      return;
    }
    if (entries.length === 0) {
      if (first) yield { path, file: new File([], "") };
      return;
    }
    yield* await Promise.all(entries.filter((e) => e.isFile).map((e) => open(e, path)));
    for (const folder of entries.filter((e) => !e.isFile)) yield* walk(folder, path);
  }
}

function open(entry: FileSystemEntry, parent: string): Promise<LocalFile> {
  const path = parent + entry.name;
  return new Promise((resolve) =>
    (entry as FileSystemFileEntry).file(
      (file) => resolve({ path, file }),
      (error) => resolve({ path, file: unreadable("file", error) }),
    ),
  );
}

function unreadable(kind: string, error: DOMException): Error {
  return new Error(`The browser cannot read this ${kind} (${error.name}). Check its permissions.`);
}
