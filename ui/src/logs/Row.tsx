// One line of the log viewer, with its source, colours and search matches.
import { Component, type ComponentChildren } from "preact";
import { type Line, truncatedText } from "./buffer";
import { displayOf } from "./display";
import { divide } from "./matches";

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
    const { source, address } = line;
    const { text, parts: displayed } = displayOf(line, formatsJson);
    const parts = displayed.map((part, index, all) => {
      const end = all[index + 1]?.start ?? text.length;
      const content = divide(text, part.start, end, matches).map((piece, place) =>
        place % 2 && piece ? <mark>{piece}</mark> : piece || null,
      );
      return end > part.start && (part.class || part.style) ? (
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
