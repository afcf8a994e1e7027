// Loads a large component, and the libraries that only it uses, when it is first shown.
import { signal } from "@preact/signals";
import type { FunctionComponent } from "preact";

/**
 * Returns a placeholder for the component that `load` imports.
 *
 * Call it at module level: `const Logs = onDemand(async () => (await import("./Logs")).Logs)`.
 */
export function onDemand<Props extends object>(
  load: () => Promise<FunctionComponent<Props>>,
): FunctionComponent<Props> {
  const result = signal<{ Loaded?: FunctionComponent<Props>; problem?: string }>({});
  let isRequested = false;
  return (props) => {
    if (!isRequested)
      load().then(
        (Loaded) => (result.value = { Loaded }),
        (error) => (result.value = { problem: `${error}` }),
      );
    isRequested = true;
    const { Loaded, problem } = result.value;
    if (Loaded) return <Loaded {...props} />;
    if (!problem) return <p class="quiet padded loading">Loading…</p>;
    // Browsers remember a failed import, so only a reload can try again.
    return (
      <div class="problem line" role="alert">
        <p title={problem}>
          This part of the web UI could not be loaded. Supvisors was upgraded on this host, or the
          server cannot be reached. Reload the page.
        </p>
        <button type="button" onClick={() => location.reload()}>
          Reload
        </button>
      </div>
    );
  };
}
