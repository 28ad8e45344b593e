// Adds to pages that work without it: buttons that copy a command, updates in place, and a sign-out for every tab.
"use strict";

// Browsers offer the clipboard only over TLS and on loopback. Elsewhere a click on the command selects it.
if (navigator.clipboard) document.documentElement.classList.add("scripted");

addEventListener("click", async ({ target }) => {
  if (!target.matches(".copy")) return;
  const command = target.previousElementSibling;
  try {
    await navigator.clipboard.writeText(command.textContent);
    target.textContent = "Copied";
  } catch {
    getSelection().selectAllChildren(command);
    target.textContent = "Selected";
  }
  setTimeout(() => (target.textContent = "Copy"), 2000);
});

const clock = () => new Date().toLocaleTimeString("en-GB", { timeZoneName: "short" });

// ownAttributes are set in the browser, not by the server.
const ownAttributes = ["open", "data-changed"];

// morph makes a node equal to its fresh copy and keeps the elements that are in both, so that focus, scroll
// position and typed text stay. It reports whether any text changed.
function morph(node, fresh) {
  if (node.nodeName !== fresh.nodeName || node.id !== fresh.id) {
    node.replaceWith(fresh);
    return true;
  }
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.data === fresh.data) return false;
    node.data = fresh.data;
    return true;
  }
  // An open call is being read or copied, and its request id and timing differ each time. A command's output is news.
  if (node.matches(".copy, .call[open]:not(:has(.output))")) return false;
  for (const name of node.getAttributeNames()) {
    if (!fresh.hasAttribute(name) && !ownAttributes.includes(name)) node.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  const have = [...node.childNodes], want = [...fresh.childNodes];
  let changed = have.length !== want.length;
  want.forEach((child, i) => (have[i] ? (changed = morph(have[i], child) || changed) : node.append(child)));
  have.slice(want.length).forEach((child) => child.remove());
  if (changed && node.matches(".dated")) node.firstElementChild.dataset.changed = clock();
  return changed && !node.matches(".call");
}

// identity tells a link or a control from the others, wherever it is in a list. Private URLs differ in each update.
const identity = (element) => [element.closest("section")?.id, element.nodeName, element.id, element.textContent,
  element.closest("li, tr")?.querySelector("h3, th")?.textContent].join("\n");

// keepingFocus runs an update. morph reuses elements by position, so the focused link may now lead to another item. The
// focus then follows its own item, or is dropped if that has gone.
function keepingFocus(update) {
  const focused = document.activeElement, wanted = focused?.matches("main :is(a, button, summary)") && identity(focused);
  update();
  if (!wanted || (focused.isConnected && identity(focused) === wanted)) return;
  const same = [...document.querySelectorAll("main :is(a, button, summary)")].find((element) => identity(element) === wanted);
  if (same) same.focus({ preventScroll: true });
  else focused.blur();
}

// patience limits a request of the script, and the wait for a page that is being left.
const patience = 20000;

// A reload would cancel the loading of the next page, such as the one after a sign-in that ended this page's session.
// A download begins in the same way but leaves this page in place, so the wait is bounded.
let left = 0;
addEventListener("beforeunload", () => (left = Date.now()));

// reload requests the page again. Unlike location.reload, it never sends a form a second time.
function reload() {
  if (Date.now() - left <= patience) return;
  history.replaceState(null, "", location.pathname + location.search); // with a fragment, the browser would only scroll
  location.replace(location.href);
}

// Each page that loads tells the other tabs, because it may follow a sign-out or another user's sign-in.
const tabs = new BroadcastChannel("vertebra");
tabs.postMessage("loaded");

// watchSession takes the page off the screen once its session has ended. The check is no access to a record.
function watchSession(url) {
  const check = async () => {
    const answer = await fetch(url, { redirect: "manual", signal: AbortSignal.timeout(patience) }).catch(() => null);
    if (answer?.type === "opaqueredirect" || answer?.status === 404) reload();
  };
  tabs.onmessage = check;
  addEventListener("focus", check);
  addEventListener("pageshow", ({ persisted }) => persisted && check());
  setInterval(check, 60000);
}

// watchExpiry clears the page when its token expires, even if the node cannot be reached. It compares the time of day,
// because timers stand still while a computer sleeps.
function watchExpiry({ lasts, ended }) {
  const expires = Date.now() + Number(lasts);
  const timer = setInterval(() => {
    if (Date.now() < expires) return;
    clearInterval(timer);
    document.querySelector("main").replaceChildren("Your token has expired, and you are signed out.");
    location.replace(ended);
  }, 1000);
}

// keepFresh refetches the page periodically while it is visible. With data-rest it stops after that many seconds
// without a key or pointer: each fetch of a record is an access in the audit log.
function keepFresh(main) {
  const every = 1000 * main.dataset.every, rest = 1000 * main.dataset.rest;
  const stale = document.getElementById("stale");
  let active = Date.now(), fetched = Date.now(), updated = clock(), busy = false;
  const warn = (why) => {
    const text = `This page was last updated at ${updated}: ${why}.`;
    if (stale.firstChild?.data === text) return;
    stale.replaceChildren(text, " ", ...(document.getElementById("others")?.cloneNode(true).childNodes ?? []));
    // An old verdict must not pass for the current one. The next update restores it.
    const verdict = main.querySelector("[data-health]");
    if (!verdict) return;
    verdict.classList.add("at-risk");
    document.title = `Status unknown: ${why}`;
    verdict.querySelector("h1, h2").textContent = document.title;
    verdict.querySelector("p").textContent = `The rest of this page is from ${updated}.`;
  };
  async function refresh(after) {
    if (busy || document.hidden || Date.now() - fetched < after) return;
    if (rest && Date.now() - active > rest) return warn("updates resume when you use it");
    busy = true;
    try {
      const answer = await fetch(location.href, { headers: { "Vertebra-Refresh": "1" }, redirect: "manual", signal: AbortSignal.timeout(patience) });
      // The session has ended, the caller may no longer see this, or it is no longer this patient's: take it off the screen.
      if (answer.type === "opaqueredirect" || [403, 404, 409, 410].includes(answer.status)) return reload();
      if (!answer.ok) return warn("the node cannot update it now");
      if (answer.status !== 204) { // a page that never changes only asks whether it may stay
        const page = new DOMParser().parseFromString(await answer.text(), "text/html");
        keepingFocus(() => ["main", ".foot"].forEach((part) => morph(document.querySelector(part), page.querySelector(part))));
        document.title = page.title;
      }
      updated = clock();
      stale.textContent = "";
    } catch {
      warn("the node is not responding");
    } finally {
      busy = false;
      fetched = Date.now();
    }
  }
  for (const use of ["pointermove", "pointerdown", "keydown", "scroll"]) addEventListener(use, () => (active = Date.now()), { passive: true });
  addEventListener("focus", () => { active = Date.now(); refresh(2000); });
  setInterval(() => refresh(every), 500);
}

const live = document.querySelector("main[data-every]");
if (live) keepFresh(live);
if (document.body.dataset.alive) watchSession(document.body.dataset.alive);
if (document.body.dataset.ended) watchExpiry(document.body.dataset);
