// Lists the routes and calls them with the web UI's token. Text is only inserted as text nodes.
const SESSION = `${new URL(".", location.href).pathname.slice(1)}supvisors.session`;

async function get(path) {
  const headers = { Accept: "application/json" };
  if (localStorage[SESSION]) headers.Authorization = `Bearer ${localStorage[SESSION]}`;
  const response = await fetch(`.${path}`, { headers });
  const isJson = response.headers.get("Content-Type")?.includes("json");
  const answer = await (isJson ? response.json() : response.text());
  if (!response.ok) throw new Error(answer.detail ?? response.statusText);
  return answer;
}

function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

function question(path, parameters) {
  const inputs = parameters.map(({ required }) => Object.assign(element("input"), { required }));
  const labels = parameters.map((each, i) =>
    element("label", `${each.name}: ${each.description}`, inputs[i]),
  );
  const answer = element("pre");
  const form = element("form", ...labels, element("button", "Send request"), answer);
  form.onsubmit = async (event) => {
    event.preventDefault();
    const query = new URLSearchParams();
    let filled = path;
    parameters.forEach((each, i) => {
      if (each.in === "path")
        filled = filled.replace(`{${each.name}}`, encodeURIComponent(inputs[i].value));
      else if (inputs[i].value) query.append(each.name, inputs[i].value);
    });
    const found = await get(`${filled}?${query}`).catch((error) => error.message);
    answer.textContent = typeof found === "string" ? found : JSON.stringify(found, null, 2);
  };
  return form;
}

function keys({ parameters, requestBody }) {
  const inBody = Object.entries(requestBody?.content["application/json"].schema.properties ?? {});
  const all = [...parameters.map((each) => [each.name, each]), ...inBody];
  return element(
    "ul",
    ...all.map(([name, { description }]) => element("li", `${name}: ${description}`)),
  );
}

function route(path, method, operation) {
  const canAsk = method === "get" && operation.operationId !== "stream_events";
  const asked = operation.parameters.filter(({ name }) => name !== "follow" && name !== "format");
  return element(
    "details",
    element("summary", `${method.toUpperCase()} ${path}`),
    element("p", `${operation.summary} Required role: ${operation["x-role"]}.`),
    canAsk ? question(path, asked) : keys(operation),
  );
}

const { paths } = await get("/api/v1/openapi.json");
for (const [path, methods] of Object.entries(paths)) {
  for (const [method, operation] of Object.entries(methods)) {
    document.getElementById("routes").append(route(path, method, operation));
  }
}
