// What IndexedDB keeps of unfinished uploads, so that they can be resumed after a reload. A browser
// that refuses storage still uploads; it only cannot resume.

import { storageKey } from "../../../lib/http";
import type { Multipart } from "../multipart";

/** Files that were dropped or chosen together. */
export interface BatchRecord {
  id: string;
  /** The ARN of the user. */
  owner: string;
  bucket: string;
  folder: string;
  /** The files and folders at the top. */
  names: string[];
  started: number;
}

export interface MultipartRecord extends Multipart {
  /** See multipartId. */
  id: string;
  batch: string;
}

interface Stores {
  batches: BatchRecord;
  multiparts: MultipartRecord;
}

export const multipartId = (batch: string, key: string): string => `${batch} ${key}`;

let database: Promise<IDBDatabase> | undefined;

function open(): Promise<IDBDatabase> {
  database ??= new Promise((resolve, reject) => {
    const request = indexedDB.open(storageKey("uploads"), 1);
    request.onupgradeneeded = () => {
      request.result.createObjectStore("batches", { keyPath: "id" });
      request.result.createObjectStore("multiparts", { keyPath: "id" });
    };
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  return database;
}

async function run<T>(name: keyof Stores, mode: IDBTransactionMode, action: (store: IDBObjectStore) => IDBRequest<T>) {
  try {
    const transaction = (await open()).transaction(name, mode);
    const request = action(transaction.objectStore(name));
    return await new Promise<T | undefined>((resolve) => {
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => resolve(undefined);
    });
  } catch {
    return undefined;
  }
}

export const journal = {
  get: <S extends keyof Stores>(name: S, id: string) =>
    run<Stores[S] | undefined>(name, "readonly", (store) => store.get(id)),
  all: async <S extends keyof Stores>(name: S) =>
    (await run<Stores[S][]>(name, "readonly", (store) => store.getAll())) ?? [],
  put: <S extends keyof Stores>(name: S, record: Stores[S]) => run(name, "readwrite", (store) => store.put(record)),
  delete: (name: keyof Stores, id: string) => run(name, "readwrite", (store) => store.delete(id)),
};
