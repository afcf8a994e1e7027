// The entry point of the web UI.
import "./style.css"; // first, so that the styles of components override it
import { computed, effect } from "@preact/signals";
import { type ComponentChildren, type FunctionComponent, options, render } from "preact";
import { useErrorBoundary } from "preact/hooks";
import { SentCommands } from "./actions/commands";
import { keepConnected } from "./api/socket";
import { onDemand } from "./components/onDemand";
import { Detail } from "./detail/Detail";
import { Header, headline } from "./Header";
import { KeyList, onKeyDown } from "./keys";
import { freshness, mirrorCluster, processes, seenBy } from "./state/cluster";
import { printable } from "./state/format";
import { look, query, readAddress, VIEWS, type View, view, viewPlace } from "./state/route";
import { Applications } from "./views/Applications";
import { Hosts } from "./views/Hosts";
import { Overview } from "./views/Overview";
import { Processes } from "./views/Processes";
import { Settings } from "./views/Settings";
import { Timeline } from "./views/Timeline";

const BODIES: Record<View, FunctionComponent> = {
  overview: Overview,
  hosts: Hosts,
  applications: Applications,
  processes: Processes,
  timeline: Timeline,
  settings: Settings,
  logs: onDemand(async () => (await import("./views/Logs")).Logs),
  application: onDemand(async () => (await import("./views/Application")).Application),
  api: onDemand(async () => (await import("./views/ApiReference")).ApiReference),
};

/** These views show no cluster state, so they work without a connection and without signing in. */
const STANDALONE: View[] = ["settings", "api"];

/** The program whose log holds the narration of `supvisors demo`. Other clusters do not have it. */
const NARRATOR = "supvisors_demo:narrator";
const hasNarrator = computed(() => !!processes.get(NARRATOR));
const Narration = onDemand(async () => (await import("./components/Narration")).Narration);

/** An error boundary. Without it, an internal error would leave stale rows that look live. */
function Guard({ children }: { children: ComponentChildren }) {
  const [error] = useErrorBoundary((error) => reportError(error));
  return error ? (
    <p class="problem" role="alert">
      The web UI stopped because of an internal error. Reload the page, and please report this
      error: {`${error}`}
    </p>
  ) : (
    children
  );
}

function Page() {
  const name = freshness.value === "locked" && view.value !== "api" ? "settings" : view.value;
  const isStandalone = STANDALONE.includes(name);
  const Body = BODIES[name];
  const show = seenBy.value && query.value.show?.match(/^(cluster$|(host|process):.+)/s)?.[0];
  const isStale = freshness.value !== "live" && (!isStandalone || show);
  return (
    <>
      <Header />
      <div class={`body${isStale ? " stale" : ""}${show ? " split" : ""}`}>
        <main tabIndex={-1}>
          <h1 class="unseen">{VIEWS[name][0]}</h1>
          {(seenBy.value || isStandalone) && <Body />}
        </main>
        {show && <Detail show={show} />}
      </div>
      <footer>
        <SentCommands at={(place) => place !== show && place !== viewPlace.value} />
        {hasNarrator.value && <Narration namespec={NARRATOR} />}
      </footer>
      <KeyList />
    </>
  );
}

// Escapes control characters in every text node and tooltip, so that no view can forget to.
const nextHook = options.vnode;
options.vnode = (vnode) => {
  const node = vnode as { props: string | { title?: string } };
  if (typeof node.props === "string") node.props = printable(node.props);
  else if (typeof vnode.type === "string" && node.props.title)
    node.props.title = printable(node.props.title);
  nextHook?.(vnode);
};

effect(() => {
  document.documentElement.dataset.look = look.value;
});
effect(() => {
  const title = printable(
    [headline(), VIEWS[view.value][0], seenBy.value, "Supvisors"].filter(Boolean).join(" · "),
  );
  if (title !== document.title) document.title = title;
});
addEventListener("hashchange", readAddress);
addEventListener("keydown", onKeyDown);
mirrorCluster();
readAddress().then(keepConnected);
render(
  <Guard>
    <Page />
  </Guard>,
  document.getElementById("page") as HTMLElement,
);
