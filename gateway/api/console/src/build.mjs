// Bundles the console into the folder given as the argument, by default ../dist.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { build } from "esbuild";

const out = path.resolve(process.argv[2] ?? "../dist");
const assets = path.join(out, "assets");

/** @type {(dir: string) => string[]} */
const filesBelow = (dir) =>
  readdirSync(dir, { withFileTypes: true })
    .filter((entry) => entry.name !== "node_modules" && !entry.name.startsWith("."))
    .flatMap((entry) => (entry.isDirectory() ? filesBelow(path.join(dir, entry.name)) : path.join(dir, entry.name)));
// Generated files have only types, so they do not affect the bundle.
const sources = filesBelow(".")
  .filter((file) => !file.endsWith(".gen.ts"))
  .sort();

/** @type {(entryPoints: string[], options?: import("esbuild").BuildOptions) => Promise<import("esbuild").Metafile>} */
const bundle = async (entryPoints, options) =>
  (
    await build({
      ...options,
      entryPoints,
      outdir: assets,
      entryNames: "[name]-[hash]",
      bundle: true,
      minify: true,
      metafile: true,
      target: ["chrome123", "firefox125", "safari17.5"],
      legalComments: "none",
      loader: { ".woff2": "file", ".svg": "copy" },
      logLevel: "warning",
    })
  ).metafile;

/** @type {(file: string) => string} */
const url = (file) => `assets/${path.basename(file)}`;

/** @type {(meta: import("esbuild").Metafile, entry: string) => [string, import("esbuild").Metafile["outputs"][string]]} */
function outputOf(meta, entry) {
  const found = Object.entries(meta.outputs).find(([, o]) => o.entryPoint === entry || entry in o.inputs);
  if (!found) throw new Error(`no output for ${entry}`);
  return found;
}

rmSync(assets, { recursive: true, force: true });
mkdirSync(assets, { recursive: true });

const workerSources = sources.filter((file) => file.endsWith(".worker.ts"));
const workers = await bundle(workerSources);
const workerURLs = workerSources.map((file) => [path.basename(file, ".worker.ts"), url(outputOf(workers, file)[0])]);
const page = await bundle(["main.tsx", "app/logo.svg"], {
  format: "esm",
  splitting: true,
  define: { WORKERS: JSON.stringify(Object.fromEntries(workerURLs)) },
});

// The style sheet of the entry point has the rules of all pages, so those of the chunks are not used.
const [script, main] = outputOf(page, "main.tsx");
for (const file of Object.keys(page.outputs)) {
  if (file.endsWith(".css") && file !== main.cssBundle) rmSync(file);
}
const preloads = main.imports
  .filter((chunk) => chunk.kind === "import-statement")
  .map((chunk) => `<link rel="modulepreload" href="${url(chunk.path)}" nonce="{{nonce}}">`);
writeFileSync(
  path.join(out, "index.html"),
  readFileSync("index.html", "utf8")
    .replace("{{script}}", url(script))
    .replace("{{style}}", url(main.cssBundle ?? ""))
    .replace("{{icon}}", url(outputOf(page, "app/logo.svg")[0]))
    .replace("{{preloads}}", preloads.join("\n")),
);

const packages = Object.keys({ ...page.inputs, ...workers.inputs }).flatMap(
  (file) => /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1] ?? [],
);
const licenses = [...new Set(packages)].sort().map((name) => {
  const dir = path.join("node_modules", name);
  const file = readdirSync(dir).find((entry) => /^licen[cs]e/i.test(entry));
  if (!file) throw new Error(`${name} has no license file`);
  return `==== ${name}\n\n${readFileSync(path.join(dir, file), "utf8").replaceAll("\r", "").trim()}\n`;
});
writeFileSync(path.join(out, "licenses.txt"), licenses.join("\n"));

// TestBundleMatchesSource computes the same hash, without Node.
const hash = createHash("sha256");
for (const file of sources) hash.update(`${createHash("sha256").update(readFileSync(file)).digest("hex")} ${file}\n`);
writeFileSync(path.join(out, "source.sha256"), `${hash.digest("hex")}\n`);
