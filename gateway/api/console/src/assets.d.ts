declare module "*.css";

/** The URLs of the bundled web workers, relative to the page: "checksum" for checksum.worker.ts. */
declare const WORKERS: Record<string, string>;
