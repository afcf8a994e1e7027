// Builds the web UI into the Python package. File names do not change from build to build.
import { createHash } from "node:crypto";
import { appendFileSync, readFileSync } from "node:fs";

/** uPlot hands `navigator.language` to Intl, which throws for the "en-US@posix" of a bare Linux. */
const defaultLocale = {
  name: "default-locale",
  transform: (code, id) =>
    id.includes("/uplot/") ? code.replace("nav.language", "undefined") : null,
};

/** Makes a chunk refuse to run in a page from another build, such as one opened before an upgrade. */
const oneBuild = {
  name: "one-build",
  enforce: "post",
  generateBundle(_options, bundle) {
    const chunks = Object.keys(bundle)
      .sort()
      .map((name) => bundle[name])
      .filter((file) => file.type === "chunk");
    const code = chunks.map((chunk) => chunk.code).join("");
    const id = createHash("sha256").update(code).digest("hex").slice(0, 16);
    const check = `if((globalThis.supvisorsBuild??="${id}")!=="${id}")throw Error("the file is from another version");`;
    for (const chunk of chunks) chunk.code = check + chunk.code;
  },
};

/** dagre's bundle contains graphlib, so Vite does not see that library or list its licence. */
const graphlibLicence = {
  name: "graphlib-licence",
  writeBundle({ dir }) {
    const read = (file) => readFileSync(`node_modules/@dagrejs/graphlib/${file}`, "utf8");
    const { name, version, license } = JSON.parse(read("package.json"));
    const text = `\n## ${name} - ${version} (${license})\n\n${read("LICENSE")}`;
    appendFileSync(`${dir}/licenses.txt`, text);
  },
};

const output = {
  entryFileNames: "assets/page.js",
  chunkFileNames: "assets/page-[name].js",
  assetFileNames: "assets/page[extname]",
};

export default {
  base: "./", // a proxy may publish the server under a sub-path
  plugins: [defaultLocale, oneBuild, graphlibLicence],
  worker: { rolldownOptions: { output: { entryFileNames: "assets/worker-[name].js" } } },
  build: {
    outDir: "../src/supvisors/web/static",
    emptyOutDir: true,
    modulePreload: false,
    cssCodeSplit: false, // one style sheet, so that styles cannot come from two builds either
    license: { fileName: "licenses.txt" },
    rolldownOptions: { output },
  },
};
