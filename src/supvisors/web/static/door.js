// Signs in by the link of `supvisors page`, and shows the routes. Every text becomes a text node.
const SESSION = "supvisors.session";

async function call(method, path, body) {
  const headers = { Accept: "application/json", "Content-Type": "application/json" };
  if (localStorage[SESSION]) headers.Authorization = `Bearer ${localStorage[SESSION]}`;
  const response = await fetch(`.${path}`, { method, headers, body: JSON.stringify(body) });
  const isJson = response.headers.get("Content-Type")?.includes("json");
  const answer = await (isJson ? response.json() : response.text());
  if (response.status === 401 && method !== "POST") localStorage.removeItem(SESSION);
  if (!response.ok) throw new Error(answer.detail ?? response.statusText);
  return answer;
}

function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

async function signIn() {
  const ticket = new URLSearchParams(location.hash.slice(1)).get("t");
  const shown = document.getElementById("caller");
  try {
    if (ticket) {
      history.replaceState(null, "", location.pathname);
      localStorage[SESSION] = (await call("POST", "/api/v1/session", { ticket })).token;
    }
    const { name, role } = await call("GET", "/api/v1/me");
    shown.textContent = `You are ${name}, with the role ${role}.`;
  } catch (error) {
    shown.textContent = error.message;
  }
  document.getElementById("sign-out").hidden = !localStorage[SESSION];
}

function question(path, parameters) {
  const inputs = parameters.map(({ required }) => Object.assign(element("input"), { required }));
  const labels = parameters.map((each, i) => element("label", `${each.name}: ${each.description}`, inputs[i]));
  const answer = element("pre");
  const form = element("form", ...labels, element("button", "Ask"), answer);
  form.onsubmit = async (event) => {
    event.preventDefault();
    const query = new URLSearchParams();
    let filled = path;
    parameters.forEach((each, i) => {
      if (each.in === "path") filled = filled.replace(`{${each.name}}`, encodeURIComponent(inputs[i].value));
      else if (inputs[i].value) query.append(each.name, inputs[i].value);
    });
    const found = await call("GET", `${filled}?${query}`).catch((error) => error.message);
    answer.textContent = typeof found === "string" ? found : JSON.stringify(found, null, 2);
  };
  return form;
}

function keys({ parameters, requestBody }) {
  const inBody = Object.entries(requestBody?.content["application/json"].schema.properties ?? {});
  const all = [...parameters.map((each) => [each.name, each]), ...inBody];
  return element("ul", ...all.map(([name, { description }]) => element("li", `${name}: ${description}`)));
}

function route(path, method, operation) {
  const canAsk = method === "get" && operation.operationId !== "stream_events";
  const asked = operation.parameters.filter(({ name }) => name !== "follow" && name !== "format");
  return element(
    "details",
    element("summary", `${method.toUpperCase()} ${path}`),
    element("p", `${operation.summary} Role: ${operation["x-role"]}.`),
    canAsk ? question(path, asked) : keys(operation),
  );
}

document.getElementById("sign-out").onclick = () =>
  call("DELETE", "/api/v1/session").catch(console.warn).then(() => {
    localStorage.removeItem(SESSION);
    location.reload(); // the answers on the screen go too
  });
addEventListener("hashchange", signIn);
await signIn();
const { paths } = await call("GET", "/api/v1/openapi.json");
for (const [path, methods] of Object.entries(paths)) {
  for (const [method, operation] of Object.entries(methods)) {
    document.getElementById("routes").append(route(path, method, operation));
  }
}
