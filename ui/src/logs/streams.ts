// Keeps one stream open for each log, and merges the streams into one buffer.
import { follow } from "../api/socket";
import { LogBuffer, Source } from "./buffer";

/** The logs of a process on one host, or with the host "" wherever it runs. */
export interface Target {
  namespec: string;
  host: string;
}

const keyOf = ({ namespec, host }: Target, channel: string) => `${channel} ${namespec} ${host}`;

export class LogStreams {
  readonly buffer = new LogBuffer();
  private readonly open = new Map<string, { source: Source; close: () => void }>();

  constructor(private readonly onChange: () => void) {}

  /** The hosts from which the open logs came last. */
  get hosts(): string[] {
    const all = [...this.open.values()].map(({ source }) => source.address || source.host);
    return [...new Set(all)].filter(Boolean);
  }

  /** Whether a log has not responded yet. */
  get isLoading(): boolean {
    const sources = [...this.open.values()].map(({ source }) => source);
    return sources.some((source) => !source.address && !this.isBesideStdout(source));
  }

  /** Opens and closes streams. The lines of the logs that stay are kept. */
  select(targets: readonly Target[], channels: readonly string[]): void {
    const wanted = new Map<string, Source>();
    for (const target of targets)
      for (const channel of channels) {
        const key = keyOf(target, channel);
        const added = new Source(this.buffer, target.namespec, channel, target.host);
        wanted.set(key, this.open.get(key)?.source ?? added);
      }
    for (const [key, { close }] of this.open) {
      if (wanted.has(key)) continue;
      close();
      this.open.delete(key);
    }
    // After a failover, the viewer may have the only copy of the output on the former host.
    const sources = [...wanted.values()];
    this.buffer.remove((line) => !sources.some((s) => s === line.source || s.inherits(line)));
    for (const [key, source] of wanted) if (!this.open.has(key)) this.begin(key, source);
  }

  private isBesideStdout(source: Source): boolean {
    return source.channel === "stderr" && this.open.has(keyOf(source, "stdout"));
  }

  private begin(key: string, source: Source): void {
    const { namespec, channel, host } = source;
    const close = follow(
      () => ({ tail: { namespec, channel, address: host, ...source.place } }),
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
