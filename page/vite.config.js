// Builds the web UI into the Python package. The HTTP server expects these exact file names.

/** uPlot hands `navigator.language` to Intl, which throws for the "en-US@posix" of a bare Linux. */
const defaultLocale = {
  name: "default-locale",
  transform: (code, id) =>
    id.includes("/uplot/") ? code.replace("nav.language", "undefined") : null,
};

export default {
  base: "./", // a proxy may publish the server under a sub-path
  plugins: [defaultLocale],
  build: {
    outDir: "../src/supvisors/web/static",
    emptyOutDir: true,
    modulePreload: false,
    license: { fileName: "licenses.txt" },
    rolldownOptions: {
      output: { entryFileNames: "assets/page.js", assetFileNames: "assets/page[extname]" },
    },
  },
};
