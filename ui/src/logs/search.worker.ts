// Runs a search outside the main thread, because only a worker can be stopped during a match.
import { findMatches } from "./matches";

self.onmessage = ({ data }: MessageEvent<{ pattern: RegExp; texts: string[] }>) =>
  postMessage(data.texts.map((text) => findMatches(data.pattern, text)));
postMessage([]); // the worker is ready
