// Reads the server's OpenAPI document, and builds requests from the values of a form.

interface Schema {
  type: string;
  default?: unknown;
}

export interface Field {
  name: string;
  in: "path" | "query" | "header" | "body";
  description: string;
  required: boolean;
  schema: Schema;
}

interface BodySchema {
  properties: Record<string, Schema & { description: string }>;
  required: string[];
}

export interface Operation {
  method: string;
  path: string;
  operationId: string;
  summary: string;
  tags: string[];
  "x-role": string;
  parameters: Field[];
  requestBody?: { content: { "application/json": { schema: BodySchema } } };
}

export interface OpenApi {
  info: { version: string };
  tags: { name: string; description: string; "x-displayName": string }[];
  paths: Record<string, Record<string, Omit<Operation, "method" | "path">>>;
}

export interface ApiRequest {
  method: string;
  url: string;
  headers: Record<string, string>;
  body?: string;
}

export const operationsOf = ({ paths }: OpenApi): Operation[] =>
  Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, each]) => ({
      ...each,
      path,
      method: method.toUpperCase(),
    })),
  );

/** Returns the parameters and the keys of the body, with the required ones first. */
export function fieldsOf({ parameters, requestBody }: Operation): Field[] {
  const body = requestBody?.content["application/json"].schema;
  const keys = Object.entries(body?.properties ?? {}).map(
    ([name, schema]): Field => ({
      name,
      in: "body",
      description: schema.description,
      required: !!body?.required.includes(name),
      schema,
    }),
  );
  const rank = (field: Field) => (field.required ? 0 : field.in === "header" ? 2 : 1);
  return [...parameters, ...keys].sort((a, b) => rank(a) - rank(b));
}

/** Builds a request. Empty values are left out, and `base` is the URL of the web UI. */
export function requestOf(
  operation: Operation,
  values: Record<string, string>,
  base: string,
): ApiRequest {
  let { path } = operation;
  const search = new URLSearchParams();
  const headers: Record<string, string> = operation.requestBody
    ? { "Content-Type": "application/json" }
    : {};
  const body: Record<string, unknown> = {};
  for (const { name, in: place, schema } of fieldsOf(operation)) {
    const value = values[name];
    if (!value) continue;
    if (place === "path")
      path = path.replace(`{${name}}`, encodeURIComponent(value).replaceAll("%3A", ":"));
    else if (place === "query") search.append(name, value);
    else if (place === "header") headers[name] = value;
    else if (schema.type === "boolean") body[name] = value === "true";
    else body[name] = schema.type === "integer" ? Number(value) : value;
  }
  return {
    method: operation.method,
    url: `${new URL(".", base)}${path.slice(1)}${search.size ? `?${search}` : ""}`,
    headers,
    body: operation.requestBody && JSON.stringify(body),
  };
}

const quoted = (text: string) => `'${text.replaceAll("'", "'\\''")}'`;

/** Returns a shell command for a request. It takes the token from the variable `TOKEN`. */
export function curlCommand(
  { method, url, headers, body }: ApiRequest,
  needsToken: boolean,
): string {
  return [
    `curl -sSN ${method === "GET" ? "" : `-X ${method} `}${quoted(url)}`,
    ...(needsToken ? ['-H "Authorization: Bearer $TOKEN"'] : []),
    ...Object.entries(headers).map(([name, value]) => `-H ${quoted(`${name}: ${value}`)}`),
    ...(body ? [`-d ${quoted(body)}`] : []),
  ].join(" \\\n  ");
}

/** Indents a JSON response, and returns any other text unchanged. */
export function formatted(text: string, mediaType: string): string {
  return text && /[/+]json\b/.test(mediaType) ? JSON.stringify(JSON.parse(text), null, 2) : text;
}
