// The text of a line as the viewer shows it, which is also the text that a search looks at.
import { coloursOf } from "./ansi";
import type { Line } from "./buffer";
import { jsonTokens } from "./structure";

const DECORATIONS = ["bold", "dim", "italic", "underline", "strikethrough"];
/** A JSON line with more tokens is shown as plain text, because each token needs a DOM element. */
const TOKENS_MAX = 600;

/** A part of the displayed text, from `start` until the next part. */
interface Part {
  start: number;
  class?: string;
  style?: ReturnType<typeof coloursOf>;
}

/** Returns a JSON line as pairs of keys and values, or undefined if it is shown as it is. */
function asPairs(line: Line, formatsJson: boolean) {
  const tokens = line.isJson && formatsJson ? jsonTokens(line.text) : [];
  if (!tokens.length || tokens.length > TOKENS_MAX) return;
  let text = "";
  const parts = tokens.map(({ start, kind, replacement }, index): Part => {
    const part = { start: text.length, class: `json-${kind}` };
    text += replacement ?? line.text.slice(start, tokens[index + 1]?.start);
    return part;
  });
  return { text, parts };
}

export const displayedText = (line: Line, formatsJson: boolean) =>
  (asPairs(line, formatsJson) ?? line).text;

export function displayOf(line: Line, formatsJson: boolean): { text: string; parts: Part[] } {
  const runs = line.runs.map(({ start, style }) => ({
    start,
    style: style && coloursOf(style),
    class: DECORATIONS.filter((name) => style?.decorations.includes(name))
      .map((name) => `ansi-${name}`)
      .join(" "),
  }));
  return asPairs(line, formatsJson) ?? { text: line.text, parts: [{ start: 0 }, ...runs] };
}
