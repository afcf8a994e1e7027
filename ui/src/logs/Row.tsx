// One line of the log viewer, with its source, colours and search matches.
import { Component, type ComponentChildren } from "preact";
import { coloursOf } from "./ansi";
import { type Line, truncatedText } from "./buffer";
import { divide } from "./matches";
import { jsonTokens } from "./structure";

const DECORATIONS = ["bold", "dim", "italic", "underline", "strikethrough"];
/** A JSON line with more tokens is shown as plain text, because each token needs a DOM element. */
const TOKENS_MAX = 600;

interface Part {
  start: number;
  class?: string;
  style?: ReturnType<typeof coloursOf>;
  replacement?: string;
}

function partsOf(line: Line, formatsJson: boolean): Part[] {
  const tokens = line.isJson && formatsJson ? jsonTokens(line.text) : [];
  if (tokens.length && tokens.length <= TOKENS_MAX)
    return tokens.map((token) => ({ ...token, class: `json-${token.kind}` }));
  const runs = line.runs.map(({ start, style }) => ({
    start,
    style: style && coloursOf(style),
    class: DECORATIONS.filter((name) => style?.decorations.includes(name))
      .map((name) => `ansi-${name}`)
      .join(" "),
  }));
  return [{ start: 0 }, ...runs];
}

interface RowProps {
  line: Line;
  /** The name of the process, or "" if the viewer shows only one. */
  label: string;
  /** Selects the colour of the label. */
  hue: number;
  matches: readonly number[] | undefined;
  formatsJson: boolean;
}

export class Row extends Component<RowProps> {
  shouldComponentUpdate(next: RowProps): boolean {
    return Object.entries(next).some(([name, value]) => value !== this.props[name as "line"]);
  }

  render({ line, label, hue, matches = [], formatsJson }: RowProps): ComponentChildren {
    const { source, address, text } = line;
    const parts = partsOf(line, formatsJson).map((part, index, all) => {
      const end = all[index + 1]?.start ?? text.length;
      const content =
        part.replacement ??
        divide(text, part.start, end, matches).map((piece, place) =>
          place % 2 && piece ? <mark>{piece}</mark> : piece || null,
        );
      return content && (part.class || part.style) ? (
        <span class={part.class || undefined} style={part.style}>
          {content}
        </span>
      ) : (
        content
      );
    });
    return (
      <div class={`log-row ${line.isNote ? "log-note" : `level-${line.level || "none"}`}`}>
        <span
          class={`log-source hue-${hue}`}
          title={`${source.channel} of ${source.namespec}${address && ` on ${address}`}`}
        >
          {label && <b>{label}</b>}
          <span>{address}</span>
          <i class={source.channel}>{source.channel.slice(3)}</i>
        </span>
        <p>
          {parts}
          {line.truncatedChars > 0 && <span class="log-note">{truncatedText(line)}</span>}
        </p>
      </div>
    );
  }
}
