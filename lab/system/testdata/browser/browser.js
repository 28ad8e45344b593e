// What the scripts that test the pages share: one Chromium, checks that hold for every page, and calls of the API. With
// VERTEBRA_SCREENSHOTS, they leave a picture of each page in that folder.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { after, afterEach } from "node:test";
import { chromium } from "playwright-core";

export const { CLIENTS, ADMIN } = process.env;
const { CHROMIUM, VERTEBRA_SCREENSHOTS: screenshots } = process.env;
const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
export const patients = "/personal-demographics/FHIR/R4/Patient";

export const browser = await chromium.launch({
  executablePath: CHROMIUM,
  args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
});
after(() => browser.close());

// faults are what must never happen on any page.
const faults = [];
afterEach(async () => {
  await Promise.all(browser.contexts().map((context) => context.close()));
  assert.deepEqual(faults.splice(0), []);
});

export async function open(url, options) {
  const context = await browser.newContext({ viewport: { width: 1366, height: 850 }, reducedMotion: "reduce", ...options });
  context.setDefaultTimeout(60_000);
  context.on("request", (request) => {
    if (![CLIENTS, ADMIN].includes(new URL(request.url()).origin)) faults.push(`a request leaves the node: ${request.url()}`);
    if (/999\d{7}|okafor|margaret|pennycook/i.test(request.url())) faults.push(`a person is in a URL: ${request.url()}`);
  });
  return openTab(context, url);
}

// openTab opens a further page with the cookies of a context.
export async function openTab(context, url) {
  const page = await context.newPage();
  page.on("pageerror", (error) => faults.push(`script: ${error}`));
  page.on("dialog", (dialog) => faults.push("stored text ran as a script") && dialog.dismiss());
  page.on("console", (line) => /Content Security Policy/.test(line.text()) && faults.push(line.text()));
  await page.goto(url);
  return page;
}

export const shows = (page, text, within = "main") => page.locator(within).getByText(text).locator("visible=true").first().waitFor();
export const press = (page, name) => page.getByRole("button", { name }).first().click();
export const follow = (page, name) => page.getByRole("link", { name }).first().click();

export async function find(page, line) {
  await page.goto(CLIENTS + "/records/");
  await page.getByRole("textbox").fill(line);
  await Promise.all([page.waitForURL(/\/records\/./), page.keyboard.press("Enter")]);
}

// inspect holds a page to axe-core and to the width of its screen: on a desk, in the dark, and on a small phone.
export async function inspect(page, name) {
  await page.waitForLoadState();
  await page.evaluate(axe);
  for (const [suffix, colorScheme, width] of [["-dark", "dark", 1366], ["-phone", "light", 320], ["", "light", 1366]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 850 });
    const { violations, passes } = await page.evaluate((dark) => window.axe.run({ iframes: false, resultTypes: ["violations"], ...(dark && { runOnly: ["color-contrast"] }) }), colorScheme === "dark");
    assert.ok(passes.length > 0, "axe-core has looked");
    for (const { id, nodes } of violations) faults.push(`${name}${suffix}: ${id}: ${nodes[0].html.slice(0, 200)}`);
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) faults.push(`${name}${suffix} scrolls sideways`);
    if (await page.locator(".band").evaluateAll((bands) => bands.some((b) => b.scrollWidth > b.clientWidth))) faults.push(`${name}${suffix} clips the banner`);
    if (screenshots) await page.screenshot({ path: `${screenshots}/${name}${suffix}.png`, fullPage: true });
  }
  const { bytes, paint } = await page.evaluate(() => ({
    bytes: performance.getEntries().filter((e) => e.decodedBodySize && e.initiatorType !== "fetch").reduce((sum, e) => sum + e.decodedBodySize, 0),
    paint: performance.getEntriesByName("first-contentful-paint")[0]?.startTime,
  }));
  if (!(bytes > 0 && bytes < 300_000)) faults.push(`${name} has ${bytes} bytes with its assets`);
  console.log(`${name}: ${Math.round(bytes / 1000)} kB, first paint after ${Math.round(paint)} ms`);
}

// call makes a call as another system does.
export async function call(url, body, { method = "POST", ...headers } = {}) {
  const answer = await fetch(url, { method, body: body && JSON.stringify(body), headers: { "Content-Type": "application/json", "X-Request-ID": randomUUID(), ...headers } });
  assert.ok(answer.ok, `${method} ${url}: ${answer.status} ${await answer.clone().text()}`);
  return answer;
}
export const tokenOf = async (persona) => (await (await call(CLIENTS + "/sandbox/v1/token", { persona })).json()).access_token;

export async function change(number, ...patches) {
  const url = `${CLIENTS}${patients}/${number}`;
  const version = (await call(url, undefined, { method: "GET" })).headers.get("ETag");
  await call(url, { patches }, { method: "PATCH", "If-Match": version, "Content-Type": "application/json-patch+json" });
}

// sees waits until a page shows each text, on a small phone and on a desk. It is much quicker than inspect.
export async function sees(page, name, ...texts) {
  for (const [suffix, width] of [["-phone", 320], ["", 1366]]) {
    await page.setViewportSize({ width, height: 850 });
    for (const text of texts) {
      await shows(page, text).catch(async () => assert.fail(`${name}${suffix} lacks ${text}: ${await textOf(page)}`));
    }
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) faults.push(`${name}${suffix} scrolls sideways`);
    if (screenshots) await page.screenshot({ path: `${screenshots}/${name}${suffix}.png`, fullPage: true });
  }
}

export const textOf = (page, within = "main") => page.locator(within).innerText();
export const get = async (url, headers) => (await call(url, undefined, { method: "GET", ...headers })).json();
export const as = async (persona) => ({ Authorization: "Bearer " + (await tokenOf(persona)), "Content-Type": "application/fhir+json" });

// until polls for a condition, and returns its first true value.
export async function until(what, condition) {
  for (const deadline = Date.now() + 120_000; Date.now() < deadline; await new Promise((paced) => setTimeout(paced, 200))) {
    const value = await condition();
    if (value) return value;
  }
  assert.fail(`timed out waiting until ${what}`);
}

// example returns a file of the record view's example, for another patient.
export const example = (name, number) => JSON.parse(readFileSync(`../../../../api/web/recordview/example/${name}.json`, "utf8")
  .replaceAll("9995000008", number).replaceAll("{{today}}", new Date().toISOString().slice(0, 10)));

// summaryOf returns a GP summary whose sections have the given titles and XHTML.
export function summaryOf(number, sections) {
  const summary = example("summary", number);
  const composition = summary.entry.find(({ resource }) => resource.resourceType === "Composition").resource;
  summary.identifier.value = composition.identifier.value = randomUUID();
  composition.section = Object.entries(sections).map(([title, xhtml]) =>
    ({ title, text: { status: "generated", div: `<div xmlns="http://www.w3.org/1999/xhtml">${xhtml}</div>` } }));
  return summary;
}

let lastNumber = 999600000;

// newPatient adds a patient to a sandbox, and returns her NHS number.
export async function newPatient(elements) {
  let check;
  do check = (11 - [...String(++lastNumber)].reduce((sum, digit, i) => sum + digit * (10 - i), 0) % 11) % 11;
  while (check === 10);
  const resource = { resourceType: "Patient", id: `${lastNumber}${check}`, meta: { security: [{ code: "U" }] },
    name: [{ use: "usual", family: "Rushworth", given: ["Ada"] }], gender: "female", birthDate: "1950-05-06", ...elements };
  await call(CLIENTS + "/sandbox/v1/seed", { seed: { patients: [{ resource }] } });
  return resource.id;
}

// startInOffice sends one of the forms on the back office's first page.
export async function startInOffice(page, form, ...values) {
  await page.goto(CLIENTS + "/records/office/");
  const fields = page.getByRole("form", { name: form });
  for (const [i, value] of values.entries()) await fields.getByRole("textbox").nth(i).fill(value);
  await fields.getByRole("button").click();
}

// decide confirms a change in the back office.
export async function decide(page, button) {
  await page.getByLabel("Reason").fill("case 7");
  await press(page, button);
}

// confirm confirms the dry run on a page of the console, with a double click.
export async function confirm(page, subject) {
  await page.getByLabel("To confirm, type").fill(subject);
  await page.getByRole("button", { name: /now$/ }).dblclick({ delay: 30 });
  await shows(page, /has accepted your change|Nothing was changed|did not confirm the change|would be rejected/);
  assert.match(await page.locator("main").textContent(), /has accepted your change/);
}
