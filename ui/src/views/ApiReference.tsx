// The reference of the HTTP API, generated from its OpenAPI document. It can send each request.
import { useEffect, useRef, useState } from "preact/hooks";
import { missingRoleReason } from "../actions/ActionBar";
import { call, token } from "../api/session";
import { Dialog } from "../components/Dialog";
import { Answered, Sentence, State } from "../components/text";
import { searchMatcher } from "../state/entries";
import { formatNumber, type Tone } from "../state/format";
import {
  type ApiRequest,
  curlCommand,
  type Field,
  fieldsOf,
  formatted,
  type OpenApi,
  type Operation,
  operationsOf,
  requestOf,
} from "../state/openapi";
import type { Answer } from "../state/query";
import "./ApiReference.css";

/** A response is read up to this length, because a stream never ends. */
const RESPONSE_CHARS_MAX = 200_000;

/** A browser resolves "." and ".." in a URL, which would send the request to another route. */
const PATH_SEGMENT = "(?!\\.\\.?$).*";

interface Reply {
  status: string;
  tone: Tone;
  text: string;
  isOpen: boolean;
  note?: string;
}

/** Sends a request, and reports the response each time that more of it has arrived. */
async function send(request: ApiRequest, signal: AbortSignal, report: (reply: Reply) => void) {
  const reply: Reply = { status: "waiting", tone: "busy", text: "", isOpen: true };
  report({ ...reply });
  const { url, method, body } = request;
  const secret = token.peek();
  const headers = {
    ...request.headers,
    ...(secret && { Authorization: `Bearer ${encodeURI(secret)}` }),
  };
  try {
    const response = await fetch(url, { method, body, headers, signal });
    reply.status = `${response.status} ${response.statusText}`;
    reply.tone = response.ok ? "good" : "bad";
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    while (reader && reply.text.length < RESPONSE_CHARS_MAX) {
      report({ ...reply });
      const { value, done } = await reader.read();
      if (done) break;
      reply.text += value;
    }
    if (reply.text.length >= RESPONSE_CHARS_MAX) {
      reply.text = reply.text.slice(0, RESPONSE_CHARS_MAX);
      reply.note = `Only the first ${formatNumber(RESPONSE_CHARS_MAX)} characters are shown.`;
      await reader?.cancel();
    } else reply.text = formatted(reply.text, response.headers.get("Content-Type") ?? "");
  } catch {
    if (reply.tone === "busy") Object.assign(reply, { status: "no response", tone: "unknown" });
    reply.note = signal.aborted ? "You stopped reading." : "The connection to the server was lost.";
    if (method !== "GET") reply.note += " The command may still have run; check the timeline.";
  }
  report({ ...reply, isOpen: false });
}

function Input({ field, set }: { field: Field; set: (value: string) => void }) {
  const { name, required, description, schema } = field;
  const props = {
    required,
    onInput: (event: Event) => set((event.currentTarget as HTMLInputElement).value),
  };
  const text = { ...props, spellcheck: false, autocapitalize: "off" } as const;
  return (
    <label class="api-field">
      <span>
        <code>{name}</code> <small>{required ? `${schema.type}, required` : schema.type}</small>
      </span>
      {schema.type === "boolean" ? (
        <select {...props}>
          <option value="">default ({`${schema.default}`})</option>
          <option>true</option>
          <option>false</option>
        </select>
      ) : name === "text" ? (
        <textarea {...text} rows={6} />
      ) : schema.type === "integer" ? (
        <input {...props} type="number" placeholder={`${schema.default ?? ""}`} />
      ) : (
        <input
          {...text}
          placeholder={`${schema.default ?? ""}`}
          pattern={field.in === "path" ? PATH_SEGMENT : undefined}
        />
      )}
      <small>
        <Markup text={description} />
      </small>
    </label>
  );
}

/** Shows the code spans of an OpenAPI description. */
function Markup({ text }: { text: string }) {
  return <>{text.split("`").map((part, index) => (index % 2 ? <code>{part}</code> : part))}</>;
}

function RequestForm({ operation }: { operation: Operation }) {
  const [values, setValues] = useState<Record<string, string>>({});
  const [isAsking, setAsking] = useState(false);
  const [reply, setReply] = useState<Reply>();
  const reading = useRef<AbortController | null>(null);
  useEffect(() => () => reading.current?.abort(), []);
  const request = requestOf(operation, values, location.href);
  const off = missingRoleReason(operation.operationId);
  const start = () => {
    setAsking(false);
    reading.current = new AbortController();
    send(request, reading.current.signal, setReply);
  };
  const onSubmit = (event: Event) => {
    event.preventDefault();
    if (off || reply?.isOpen) return;
    if (request.method === "GET") start();
    else setAsking(true);
  };
  const role = operation["x-role"];
  const curl = curlCommand(request, role !== "none");
  return (
    <div class="api-try">
      <form onSubmit={onSubmit}>
        <p>
          <Markup text={operation.summary} /> <span class="quiet">Required role: {role}.</span>
        </p>
        {fieldsOf(operation).map((field) => (
          <Input
            key={field.name}
            field={field}
            set={(value) => setValues((before) => ({ ...before, [field.name]: value }))}
          />
        ))}
        <div class="controls">
          <button type="submit" class="primary" aria-disabled={!!off || !!reply?.isOpen}>
            Send request
          </button>
          <button
            type="button"
            aria-disabled={!reply?.isOpen}
            onClick={() => reading.current?.abort()}
          >
            Stop reading
          </button>
        </div>
        {off && (
          <p class="quiet">
            <Sentence text={`Unavailable: ${off}`} />
          </p>
        )}
      </form>
      <div>
        <h4>The same request with curl</h4>
        <pre tabIndex={0}>{curl}</pre>
        {role !== "none" && (
          <p class="quiet">
            First create a token on the host of this server:{" "}
            <code>TOKEN=$(supvisors tokens add script --role {role})</code>
          </p>
        )}
        <h4 aria-live="polite">
          Response {reply && <State name={reply.status} tone={reply.tone} />}
        </h4>
        <pre tabIndex={0}>{reply ? reply.text : "No request was sent yet."}</pre>
        <p class="quiet">{reply?.note}</p>
      </div>
      {isAsking && (
        <Dialog title={`Send this ${request.method} request?`} close={() => setAsking(false)}>
          <p>
            This request takes effect immediately. <Markup text={operation.summary} />
          </p>
          <pre tabIndex={0}>{curl}</pre>
          <div class="controls">
            <button type="button" autofocus onClick={() => setAsking(false)}>
              Cancel
            </button>
            <button type="button" class="danger" onClick={(event) => event.detail < 2 && start()}>
              Send {request.method}
            </button>
          </div>
        </Dialog>
      )}
    </div>
  );
}

function Route({ operation }: { operation: Operation }) {
  const [isOpen, setOpen] = useState(false);
  const { method, path, summary } = operation;
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class="api-route">
          <b class={`api-${method.toLowerCase()}`}>{method}</b> {path}
        </span>{" "}
        <span class="quiet">{summary.replaceAll("`", "")}</span>
      </summary>
      {isOpen && <RequestForm operation={operation} />}
    </details>
  );
}

function Topics({ api }: { api: OpenApi }) {
  const [find, setFind] = useState("");
  const finds = searchMatcher(find);
  const operations = operationsOf(api).filter(({ method, path, summary, operationId }) =>
    finds(`${method} ${path} ${summary} ${operationId}`),
  );
  const topics = api.tags.filter(({ name }) => operations.some(({ tags }) => tags[0] === name));
  return (
    <>
      <div class="filter">
        <div class="controls">
          <input
            id="find"
            type="search"
            aria-label="Search the routes"
            placeholder="Search the routes"
            onInput={(event) => setFind(event.currentTarget.value)}
          />
          {api.tags.map((tag) => (
            <button
              type="button"
              class="wide"
              key={tag.name}
              aria-disabled={!topics.includes(tag)}
              onClick={() => {
                const heading = document.getElementById(`api-${tag.name}`);
                heading?.focus();
                heading?.scrollIntoView();
              }}
            >
              {tag["x-displayName"]}
            </button>
          ))}
        </div>
      </div>
      <div class="scroll">
        <h2>HTTP API {api.info.version}</h2>
        <p class="quiet">
          Requests from this page use your current session and act on the real cluster. The list is
          generated from the server's <a href="api/v1/openapi.json">OpenAPI document</a>.
        </p>
        {topics.map((tag) => (
          <section key={tag.name} aria-labelledby={`api-${tag.name}`}>
            <h3 id={`api-${tag.name}`} tabIndex={-1}>
              {tag["x-displayName"]}
            </h3>
            <p class="quiet">{tag.description}</p>
            {operations
              .filter(({ tags }) => tags[0] === tag.name)
              .map((operation) => (
                <Route key={operation.operationId} operation={operation} />
              ))}
          </section>
        ))}
        {!topics.length && <p>No routes match the search.</p>}
      </div>
    </>
  );
}

export function ApiReference() {
  const [answer, setAnswer] = useState<Answer<OpenApi>>({});
  useEffect(() => {
    call<OpenApi>("openapi.json", {}, "").then(
      (value) => setAnswer({ value }),
      (error) => setAnswer({ problem: `The routes could not be loaded: ${error.message}` }),
    );
  }, []);
  return (
    <section class="box api-reference">
      <Answered answer={answer}>{(api) => <Topics api={api} />}</Answered>
    </section>
  );
}
