// Uses the forms of /docs in Chromium, against a sandbox that TestAPIPageInABrowser starts.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { chromium } from "playwright-core";

const { CHROMIUM, CLIENTS } = process.env;
const browser = await chromium.launch({
  executablePath: CHROMIUM,
  args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
});
after(() => browser.close());

async function open() {
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  page.on("pageerror", (error) => assert.fail(error));
  await page.goto(CLIENTS + "/docs");
  await page.locator("#sandbox").waitFor();
  await page.locator(".operation").first().waitFor();
  return page;
}

async function formOf(page, operation) {
  const row = page.locator(`.operation[id="${operation}"]`);
  await row.evaluate((element) => (element.open = true));
  return row.locator("form");
}

// send submits a form, and returns the status that the page shows and the text below it.
const send = (form) => form.evaluate(async (element) => {
  const button = element.querySelector("button");
  button.click();
  await new Promise((done) => new MutationObserver(done).observe(button, { attributes: true }));
  const text = element.lastElementChild.textContent;
  return { status: parseInt(text), text };
});

test("every example gets its documented status, in the order of the page", async () => {
  const page = await open();
  const api = await (await fetch(CLIENTS + "/openapi3.json")).json();
  const operations = Object.values(api.paths).flatMap(Object.values), wrong = [];
  const steps = operations.flatMap((o) => (o["x-sandbox"] ?? []).map((step, index) => ({ ...step, index, id: o.operationId, tag: o.tags[0] })));
  // The further paths of an operation repeat its examples, and have no form.
  const listed = await page.locator(".operation").evaluateAll((rows) => rows.map(({ id }) => id));
  const all = steps.filter(({ id }) => listed.includes(id));
  let sent = 0;
  for (const tag of await page.locator("#services section section").evaluateAll((sections) => sections.map(({ id }) => id))) {
    for (const step of all.filter((one) => one.tag === tag).sort((a, b) => a.step - b.step)) {
      const form = await formOf(page, step.id);
      await form.locator("select").evaluate((choice, index) => {
        choice.selectedIndex = index;
        choice.dispatchEvent(new Event("input", { bubbles: true }));
      }, step.index);
      let got = await send(form);
      // While a job is still running, a reader would press Send again.
      for (const deadline = Date.now() + 30_000; got.status === 202 && step.status === 200 && Date.now() < deadline;) got = await send(form);
      await form.evaluate((element) => (element.parentNode.open = false)); // a page with every response is slow to lay out
      // The reader must put in an assertion that their own key has signed. Without it, only the form's encoding is checked.
      const isRight = step.persona === "assertion" ? got.text.includes("Malformed JWT in client_assertion") : got.status === step.status;
      if (!isRight) wrong.push(`${tag} ${step.step} ${step.example}: ${got.text.replace(/\s+/g, " ").slice(0, 1000)}`);
      sent++;
    }
  }
  console.log(`${sent} examples`);
  assert.deepEqual(wrong, []);
  assert.equal(sent, new Set(steps.map(({ example }) => example)).size);
});

test("a double click sends once, and a request without an answer is repeated with its ID", async () => {
  const page = await open(), ids = [];
  const form = await formOf(page, await page.locator('.operation[id$="CreatePointer"]').getAttribute("id"));
  await page.route("**/DocumentReference", async (route) => {
    ids.push(route.request().headers()["x-request-id"]);
    await (ids.length === 1 ? route.abort() : route.continue());
  });
  assert.match((await send(form)).text, /^No answer/);
  await form.getByRole("button").dblclick({ delay: 100 });
  await form.getByText("201 Created").waitFor();
  await send(form);
  assert.deepEqual(ids.map((id) => id === ids[0]), [true, true, false]);
});

test("If-Match is the version of the patient in the form", async () => {
  const page = await open();
  const named = async (name) => formOf(page, await page.locator(`.operation[id$="${name}"]`).first().getAttribute("id"));
  const read = await named("ReadPatient"), patch = await named("PatchPatient");
  await send(read);
  await read.getByLabel(/^nhsNumber/).fill("9990000026");
  assert.equal((await send(read)).status, 200);
  for (const gender of ["unknown", "female"]) {
    await patch.getByLabel(/^Body/).fill(JSON.stringify({ patches: [{ op: "replace", path: "/gender", value: gender }] }));
    const { status, text } = await send(patch);
    assert.equal(status, 200, text);
  }

  await page.reload();
  await page.locator("#sandbox").waitFor();
  const again = await named("PatchPatient");
  await again.getByLabel(/^Body/).fill(JSON.stringify({ patches: [{ op: "replace", path: "/gender", value: "unknown" }] }));
  const { status, text } = await send(again);
  assert.equal(status, 200, "after a reload: " + text);
});
