// ANSI colours. Other escape sequences are removed, and colours are adjusted to stay readable.
// biome-ignore-all lint/suspicious/noControlCharactersInRegex: escape sequences consist of them
import Anser from "anser";

/** A CSI sequence, an OSC sequence such as a hyperlink, or the choice of a character set. */
const SEQUENCE =
  /(\x1b(?:\[[0-?]{0,64}[ -/]{0,4}[@-~]|\][^\x07\x1b]{0,2000}(?:\x07|\x1b\\)|[()][0-~]))/;
/** The start of a sequence or of CR LF, which the next chunk may complete. */
const UNFINISHED = /(?:\r|\x1b(?:\[[0-?]{0,64}[ -/]{0,4}|\][^\x07\x1b\n]{0,2000}\x1b?|[()])?)$/;
const COLOUR = /^\x1b\[[\d;]*m$/;

export interface Style {
  /** "red, green, blue", or null for the default. */
  fg: string | null;
  bg: string | null;
  decorations: string[];
}

/** Splits a chunk into the part that can be decoded now, and the rest. */
export function splitUnfinished(chunk: string): [finished: string, rest: string] {
  const end = UNFINISHED.exec(chunk)?.index ?? chunk.length;
  return [chunk.slice(0, end), chunk.slice(end)];
}

/** Decodes the text of one log. A style lasts until the log changes it, as in a terminal. */
export class AnsiDecoder {
  private readonly anser = new Anser();
  private style: Style | undefined;

  /** Calls `emit` for each run of text. A malformed sequence is treated as text. */
  decode(text: string, emit: (text: string, style: Style | undefined) => void): void {
    text.split(SEQUENCE).forEach((part, index) => {
      if (index % 2 === 0) {
        if (part) emit(part, this.style);
      } else if (COLOUR.test(part)) {
        const { fg, bg, decorations } = this.anser.ansiToJson(part).at(-1) as Style;
        this.style = fg || bg || decorations.length ? { fg, bg, decorations } : undefined;
      }
    });
  }
}

type Rgb = number[];

/** WCAG 2 level AA. */
const CONTRAST_MIN = 4.5;
/** No row is darker than this in the light theme, or lighter than this in the dark theme. */
const LIGHT_ROW = [230, 230, 230];
const DARK_ROW = [52, 52, 52];

function luminance(colour: Rgb): number {
  const [red = 0, green = 0, blue = 0] = colour.map((value) =>
    value <= 10 ? value / 255 / 12.92 : ((value / 255 + 0.055) / 1.055) ** 2.4,
  );
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

export function contrast(one: Rgb, other: Rgb): number {
  const ratio = (luminance(one) + 0.05) / (luminance(other) + 0.05);
  return Math.max(ratio, 1 / ratio);
}

/** Returns a CSS colour, mixed with as much black or white as it needs on this background. */
function readable(colour: Rgb, back: Rgb): string {
  const target = contrast([0, 0, 0], back) > contrast([255, 255, 255], back) ? 0 : 255;
  let mixed = colour;
  for (let step = 1; step <= 20 && contrast(mixed, back) < CONTRAST_MIN; step++)
    mixed = colour.map((value) => Math.round(value + ((target - value) * step) / 20));
  return `rgb(${mixed})`;
}

const parse = (colour: string): Rgb => colour.split(",").map(Number);

/** Returns the CSS colours of a style. */
export function coloursOf({ fg, bg }: Style): { color?: string; backgroundColor?: string } {
  if (bg)
    return { color: readable(parse(fg ?? "0,0,0"), parse(bg)), backgroundColor: `rgb(${bg})` };
  if (!fg) return {};
  return {
    color: `light-dark(${readable(parse(fg), LIGHT_ROW)}, ${readable(parse(fg), DARK_ROW)})`,
  };
}
