// The console's script. The server makes all markup; src/lib.rs describes the messages.

const SILENCE_MS = 15000; // The server sends a pulse at least every 10 s.
const RETRY_MS = 1000;
const PASTE_CHARACTERS = 8192; // Below SHELL_INPUT_BYTES of limits.rs.
const FORM_BYTES = 7 << 20; // Below MESSAGE_BYTES.

const $ = (id) => document.getElementById(id);
const [main, dialog, search] = ["main", "dialog", "search"].map($);
const here = () => location.pathname + location.search;
const timers = {};
let socket, terminal, shownUrl;
let visit = 0;
let shownParts = [];
let attached = 0; // The visit whose log or shell was started.
let opensFirstResult = false;

function after(name, milliseconds, work) {
  clearTimeout(timers[name]);
  timers[name] = work && setTimeout(work, milliseconds);
}

function element(tag, properties) {
  return Object.assign(document.createElement(tag), properties);
}

function toast(text) {
  $("toast").textContent = text;
  after("toast", 4000 + Math.min(text.length * 60, 20000), () => $("toast").replaceChildren());
}

// Signing in

const session = () => JSON.parse(localStorage.getItem("session"));

async function step(name, fields) {
  const response = await fetch("/sign-in", { method: "POST", body: JSON.stringify({ step: name, ...fields }) });
  const answer = await response.json();
  if (answer.error) throw new Error(answer.error);
  return answer;
}

function keep({ token, refresh, seconds }) {
  localStorage.setItem("session", JSON.stringify({ token, refresh, renewAt: Date.now() + seconds * 500 }));
}

// A refresh token may work only once, so tabs take turns.
function renew() {
  return navigator.locks.request("renew", async () => {
    const { refresh, renewAt } = session() ?? {};
    if (!refresh || Date.now() < renewAt) return;
    // After a failure the old token is used until the server refuses it.
    const renewed = await step("refresh", { refresh }).catch(() => null);
    if (!renewed || session()?.refresh !== refresh) return;
    keep({ ...renewed, refresh: renewed.refresh ?? refresh });
    send("token", { token: renewed.token });
  });
}

// The page is only hidden, so that an editor keeps its text.
async function showGate(why) {
  disconnect("");
  dialog.close();
  $("app").hidden = true;
  try {
    $("gate").innerHTML = (await step("form")).html;
  } catch {
    return retry();
  }
  $("gate").hidden = false;
  $("refusal").textContent = why;
  $("gate").querySelector("button, input").focus();
}

async function start() {
  const code = new URLSearchParams(location.hash.slice(1)).get("code");
  try {
    if (code) {
      history.replaceState(null, "", here());
      keep(await step("code", { code }));
    } else if (location.pathname === "/callback") {
      const query = new URLSearchParams(location.search);
      const began = JSON.parse(sessionStorage.getItem("authorization"));
      sessionStorage.removeItem("authorization");
      history.replaceState(null, "", began?.back ?? "/");
      if (!began || began.state !== query.get("state")) throw new Error("This sign-in did not begin in this tab.");
      if (!query.has("code")) throw new Error(query.get("error_description") ?? query.get("error"));
      keep(await step("exchange", { code: query.get("code"), verifier: began.verifier }));
    }
  } catch (error) {
    if (!code || !session()) return showGate(error.message);
  }
  connect();
}

// The socket

function send(type, fields) {
  if (socket?.readyState !== WebSocket.OPEN) return false;
  socket.send(JSON.stringify({ type, ...fields }));
  return true;
}

function disconnect(text) {
  if (socket) {
    socket.onmessage = socket.onclose = socket.onopen = null;
    socket.close();
  }
  socket = null;
  after("socket");
  $("connection").textContent = text;
  handlers.ended({ text: "The shell ended with the connection." });
}

function retry(trouble = "The connection is lost. What you see may be out of date.") {
  disconnect(`${trouble} Trying again…`);
  if (dialog.open && dialog.querySelector("[data-confirm]:disabled")) {
    dialog.close();
    toast("The action may have been done. The history shows it.");
  }
  after("socket", RETRY_MS, connect);
}

async function connect() {
  await renew();
  if (!session()) return showGate("");
  disconnect($("connection").textContent);
  const token = btoa(session().token).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  socket = new WebSocket(`${location.origin.replace("http", "ws")}/socket`, ["pontoon", `token.${token}`]);
  let isAccepted = false;
  socket.onclose = () => retry();
  socket.onmessage = ({ data }) => {
    after("socket", SILENCE_MS, retry);
    const message = JSON.parse(data);
    if (!isAccepted && message.type === "pulse") {
      if (message.trouble) return retry(`The cluster does not answer: ${message.trouble}.`);
      isAccepted = true;
      openPage();
    }
    if (message.type === "done" || (message.visit ?? visit) === visit) handlers[message.type](message);
  };
  after("socket", SILENCE_MS, retry);
}

const handlers = {
  page: showPage,
  pulse({ trouble }) {
    $("connection").textContent = trouble ? `The cluster does not answer, so what you see may be out of date: ${trouble}` : "";
    renew();
  },
  refused({ text }) {
    if (!session()?.refresh) localStorage.removeItem("session");
    showGate(text);
  },
  dialog({ html }) {
    const option = dialog.querySelector("#options :focus")?.name;
    dialog.innerHTML = html;
    if (!dialog.open) dialog.showModal();
    ($("options")?.elements[option] ?? dialog.querySelector("[autofocus]")).focus();
    dialog.scrollTop = 0; // The warnings are there.
  },
  done(message) {
    if (dialog.querySelector("[data-confirm]")?.dataset.confirm === message.id) dialog.close();
    toast(message.text);
    if (message.visit !== visit) return;
    $("do-scale")?.reset();
    if (message.go) go(message.go);
  },
  output({ data }) {
    const bytes = Uint8Array.from(atob(data), (it) => it.charCodeAt(0));
    terminal?.write(terminal.decoder.decode(bytes, { stream: true }));
  },
  waiting: (message) => handlers.ended(message),
  ended({ text }) {
    $("shell-state")?.replaceChildren(text);
  },
};

// Pages

function openPage() {
  main.ariaBusy = true;
  opensFirstResult = false;
  send("open", { url: here(), visit: ++visit });
}

// The chosen namespace goes along unless the address names one.
function go(address, replaces = false) {
  const url = new URL(address, location.href);
  const namespace = new URLSearchParams(location.search).get("ns");
  if (namespace && !url.searchParams.has("ns")) url.searchParams.set("ns", namespace);
  url.search = new URLSearchParams([...url.searchParams].filter(([, value]) => value));
  history[replaces || url.href === location.href ? "replaceState" : "pushState"](null, "", url);
  $("menu").ariaExpanded = false;
  openPage();
}

const isEdited = () => [...main.querySelectorAll("#editor textarea, #new-key, .values :checked")].some((it) => it.checked || it.value !== it.defaultValue);
const mayLeave = () => !isEdited() || confirm("Discard the text that you have not applied?");
const parse = (html) => element("template", { innerHTML: html }).content;
// A link or form never turns into another one, because it may have the focus or a pressed mouse button.
const key = (node) => node.getAttribute?.("id") ?? node.getAttribute?.("href")?.split("?")[0] ?? node.dataset?.ask ?? null;

// Changes only what differs, so focus, selection, scrolling and typed text stay.
function merge(parent, wanted) {
  const keys = new Set([...wanted.childNodes].map(key));
  for (const old of [...parent.children]) if (key(old) && !keys.has(key(old))) old.remove();
  const unused = [...parent.childNodes];
  const nodes = [...wanted.childNodes].map((node) => {
    const at = unused.findIndex((old) => old.nodeName === node.nodeName && key(old) === key(node));
    return at < 0 ? node : update(unused.splice(at, 1)[0], node);
  });
  for (const old of unused) old.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function update(old, wanted) {
  if (old.isEqualNode(wanted) || old.hasAttribute?.("data-keep")) return old;
  if (old instanceof Text) return updateText(old, wanted.data);
  for (const { name } of [...old.attributes]) if (!wanted.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  merge(old, wanted);
  return old;
}

// A selection before or after the changed part stays.
function updateText(old, text) {
  const [present, shorter] = [old.data, Math.min(old.length, text.length)];
  let [start, end] = [0, 0];
  while (start < shorter && present[start] === text[start]) start++;
  while (start + end < shorter && present.at(-1 - end) === text.at(-1 - end)) end++;
  old.replaceData(start, present.length - start - end, text.slice(start, text.length - end));
  return old;
}

function showPage({ title, cluster, namespace, nav, parts, complete }) {
  shownParts = parts.map((part) => (typeof part === "number" ? shownParts[part] : part));
  const [focused, page, isNewUrl] = [document.activeElement, parse(shownParts.join("")), shownUrl !== here()];
  const isNewPath = shownUrl?.split("?")[0] !== location.pathname;
  shownUrl = here();
  $("gate").hidden = true;
  $("gate").replaceChildren();
  $("app").hidden = false;
  cluster ??= location.hostname;
  document.title = `${title} · ${cluster} · Pontoon`;
  Object.assign($("cluster-name"), { textContent: cluster, title: `Cluster ${cluster}` });
  $("namespace-name").textContent = namespace;
  if (isNewUrl) closeShell();
  if (isNewPath) {
    dialog.close();
    main.replaceChildren();
    scrollTo(0, 0);
    if (location.pathname !== "/search") search.value = "";
    else if (focused !== search) search.value = new URLSearchParams(location.search).get("q");
  }
  if (nav) merge($("nav"), parse(nav));
  // An editor, a log or a shell stays when its object cannot be read.
  const isHeld = main.querySelector("[data-keep]") && !page.querySelector("[data-keep]");
  if (!isHeld || (complete && $("editor") && !isEdited())) merge(main, page);
  if (isNewUrl) for (const form of document.querySelectorAll("[data-query]")) if (!form.contains(focused)) form.reset();
  if (isNewPath && location.pathname !== "/search") main.focus({ preventScroll: true });
  else if (focused !== document.activeElement) focused.focus({ preventScroll: true });
  main.ariaBusy = !complete;
  if (main.querySelector(".charts")) import("/assets/charts.js");
  if (opensFirstResult && complete) openFirstResult();
  attach();
}

function openFirstResult() {
  opensFirstResult = false;
  main.querySelector("#results a")?.click();
}

function filter(form, replaces) {
  const query = new URLSearchParams(location.search);
  query.delete("page");
  for (const { name, type, checked, value } of form.elements) {
    if (name) query.set(name, type === "checkbox" && !checked ? "" : value);
  }
  // An object has one namespace, so choosing another leads to the list of its kind.
  const path = form.id === "scope" ? location.pathname.split("/", 3).join("/") : location.pathname;
  if (path === location.pathname || mayLeave()) go(`${path}?${query}`, replaces);
}

function request(type, fields) {
  if (new Blob([JSON.stringify(fields)]).size > FORM_BYTES) return toast("The text is too large. Use `pontoon apply`.");
  return send(type, fields) || toast("There is no connection, so nothing was done.");
}

function ask(form) {
  const fields = { ...Object.fromEntries(new FormData(form)), do: form.dataset.ask };
  if (fields.do === "edit-values") {
    const name = $("new-key").value.trim();
    if (form.querySelector(`[data-key="${CSS.escape(name)}"]:not(:has(:checked))`)) return toast(`The key ${name} exists. Edit it, or choose Remove to replace it.`);
    fields.text = JSON.stringify(Object.fromEntries(changedValues(form)));
  }
  request("ask", { fields });
}

// A text field changes line ends, so untouched values are not sent.
function* changedValues(form) {
  for (const entry of form.querySelectorAll("[data-key]")) {
    const field = entry.querySelector("textarea");
    if (entry.querySelector(":checked")) yield [entry.dataset.key, null];
    else if (field && field.value !== field.defaultValue) yield [entry.dataset.key, field.value];
  }
  if ($("new-key").value || $("new-value").value) yield [$("new-key").value.trim(), $("new-value").value];
}

// Logs and the shell

function attach() {
  if (attached === visit || !($("log") || $("terminal"))) return;
  attached = visit;
  if ($("log")) {
    const began = visit;
    $("log").ariaBusy = true;
    import("/assets/logs.js").then(({ open }) => began === visit && open({ element, go, handlers, request, toast }));
  } else if (!terminal) openShell();
  else handlers.ended({ text: "The shell has ended." });
}

function closeShell() {
  terminal?.observer.disconnect();
  terminal?.dispose();
  terminal = null;
}

function sendInput(typed) {
  for (const [text] of typed.matchAll(new RegExp(`.{1,${PASTE_CHARACTERS}}`, "gsu"))) send("input", { text });
}

// xterm.js reads keys, compositions and pastes. Dictation and screen keyboards may send none of these.
function acceptInsertedText(field) {
  let isSent = false;
  for (const name of ["keydown", "keypress", "keyup"]) field.addEventListener(name, () => (isSent = name === "keypress"), true);
  field.addEventListener("beforeinput", (event) => {
    const text = { insertText: event.data, insertLineBreak: "\r", deleteContentBackward: "\x7f" }[event.inputType];
    if (text && !isSent && !event.isComposing) {
      event.preventDefault();
      sendInput(text.replace(/\r?\n/g, "\r"));
    }
    isSent = false;
  });
}

async function openShell() {
  const began = visit;
  const style = $("xterm") ?? new Promise((onload) => {
    document.head.append(element("link", { id: "xterm", rel: "stylesheet", href: "/assets/xterm.css", onload }));
  });
  const [{ Terminal, fit }] = await Promise.all([import("/assets/xterm.js"), style]);
  if (began !== visit || !request("attach", {})) return;
  closeShell();
  handlers.ended({ text: "" });
  const fontFamily = getComputedStyle($("terminal")).fontFamily;
  terminal = new Terminal({ fontFamily, fontSize: 13, screenReaderMode: true, theme: { background: "#0e1013" } });
  terminal.decoder = new TextDecoder();
  terminal.open($("terminal").appendChild(element("div")));
  $("terminal").querySelector(":scope > div:empty")?.remove();
  terminal.attachCustomKeyEventHandler((event) => !(event.shiftKey && event.key === "Tab"));
  terminal.on("data", sendInput);
  acceptInsertedText(terminal.textarea);
  terminal.observer = new ResizeObserver(([{ contentRect }]) => {
    if (!contentRect.width) return;
    fit(terminal);
    send("resize", { columns: terminal.cols, rows: terminal.rows });
  });
  terminal.observer.observe($("terminal"));
  terminal.focus();
}

// Events

const buttons = {
  skip: () => main.focus(),
  menu: (button) => (button.ariaExpanded = button.ariaExpanded !== "true"),
  "new-shell": openShell,
  "new-link": () => step("link").then(() => toast("A new link is in your terminal.")),
  theme() {
    const root = document.documentElement;
    const isDark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
    localStorage.setItem("theme", (root.dataset.theme = isDark ? "light" : "dark"));
  },
  async leave() {
    const token = session()?.token ?? "";
    localStorage.removeItem("session");
    await step("leave", { token }).finally(() => location.reload());
  },
  async authorize() {
    const { url, ...began } = await step("authorize");
    sessionStorage.setItem("authorization", JSON.stringify({ ...began, back: location.href }));
    location.assign(url);
  },
};

async function press(button) {
  if ("close" in button.dataset) dialog.close();
  else if ("copy" in button.dataset) {
    await navigator.clipboard.writeText(button.previousSibling.textContent);
    button.textContent = "Copied";
  } else if (button.dataset.confirm && request("confirm", { id: button.dataset.confirm })) {
    Object.assign(button, { disabled: true, textContent: "Running…" });
    $("options")?.setAttribute("inert", "");
    Object.assign(dialog.querySelector("[data-close]"), { textContent: "Close" }).focus();
  } else await buttons[button.id]?.(button);
}

addEventListener("click", (event) => {
  const target = event.target.closest("a[href]:not([target]), button");
  if (target?.matches("button")) press(target).catch((error) => toast(error.message));
  else if (target && !event.ctrlKey && !event.metaKey && !event.shiftKey) {
    event.preventDefault();
    if (mayLeave()) go(target.href);
  }
});

addEventListener("submit", (event) => {
  const form = event.target;
  event.preventDefault();
  if (form.dataset.ask) ask(form);
  else if (form.id === "credentials") {
    keep({ token: $("token").value.replace(/[^!-~]/g, "") });
    connect();
  } else if (form.id === "finder") {
    if (shownUrl === here() && main.querySelector("#results a")) openFirstResult();
    else opensFirstResult = true;
  }
});

addEventListener("input", ({ target }) => {
  const isSearching = location.pathname === "/search";
  if (target === search && (isSearching || mayLeave())) go(`/search?q=${encodeURIComponent(search.value)}`, isSearching);
  else if (target.matches("[data-live]")) filter(target.form, true);
});

addEventListener("change", ({ target }) => {
  if (target.matches("[data-query] :not([data-live])")) filter(target.form);
  else if (target.matches("#options *")) {
    // The plan in sight is that of the earlier choice.
    dialog.querySelector("[data-confirm]")?.remove();
    ask(target.form);
  }
});

addEventListener("keydown", (event) => {
  if (dialog.open || event.ctrlKey || event.metaKey || event.altKey) return;
  const move = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (event.key === "/" && !event.target.matches("input, textarea")) {
    event.preventDefault();
    search.focus();
    search.select();
  } else if (move && event.target.matches("#search, [data-live], tbody th a")) {
    event.preventDefault();
    const links = [...main.querySelectorAll("tbody th a")];
    (links[links.indexOf(event.target) + move] ?? (move < 0 ? search : event.target)).focus();
  }
});

addEventListener("storage", (event) => {
  if (event.key === "session" && !(session() && send("token", { token: session().token }))) connect();
});
addEventListener("popstate", () => {
  if (!mayLeave()) return history.pushState(null, "", shownUrl);
  // Typed text would hide the value that the earlier address has.
  for (const form of document.querySelectorAll("[data-query]")) form.reset();
  openPage();
});
// A plan may show the values of a Secret.
dialog.addEventListener("close", () => dialog.open || dialog.replaceChildren());
addEventListener("hashchange", start);
addEventListener("beforeunload", (event) => isEdited() && event.preventDefault());

document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "";
start();
