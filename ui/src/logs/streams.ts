// Keeps one stream open for each log, and merges the streams into one buffer.
import { follow } from "../api/socket";
import { LogBuffer, Source } from "./buffer";

export class LogStreams {
  readonly buffer = new LogBuffer();
  private readonly open = new Map<string, { source: Source; close: () => void }>();

  /** `address` is a host, or "" to follow each process to wherever it runs. */
  constructor(
    private readonly address: string,
    private readonly onChange: () => void,
  ) {}

  /** Whether a log has not responded yet. */
  get isLoading(): boolean {
    const sources = [...this.open.values()].map(({ source }) => source);
    return sources.some((source) => !source.address && !this.isBesideStdout(source));
  }

  /** Opens and closes streams. The lines of the logs that stay are kept. */
  select(namespecs: readonly string[], channels: readonly string[]): void {
    for (const [key, { source, close }] of this.open) {
      if (namespecs.includes(source.namespec) && channels.includes(source.channel)) continue;
      close();
      this.open.delete(key);
      this.buffer.removeSource(source);
    }
    for (const namespec of namespecs)
      for (const channel of channels) {
        const key = `${channel} ${namespec}`;
        if (!this.open.has(key)) this.begin(key, new Source(this.buffer, namespec, channel));
      }
  }

  private isBesideStdout({ namespec, channel }: Source): boolean {
    return channel === "stderr" && this.open.has(`stdout ${namespec}`);
  }

  private begin(key: string, source: Source): void {
    const { namespec, channel } = source;
    const close = follow(
      () => ({ tail: { namespec, channel, address: this.address, ...source.place } }),
      ({ event, data }) => {
        if (event === "output") source.apply(data);
        else if (event !== "problem" && event !== "error") return;
        // With redirect_stderr it is normal that only stdout has a log.
        else if (data.fault !== "NO_FILE" || !this.isBesideStdout(source)) source.fail(data.detail);
        if (source.isBehind) {
          close();
          source.skip();
          this.begin(key, source);
        }
        this.onChange();
      },
    );
    this.open.set(key, { source, close });
  }
}
