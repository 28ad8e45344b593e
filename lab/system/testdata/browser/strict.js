// Uses the record view of a production node with strict access. TestStrictAccessInABrowser starts the node and a provider
// with mutual TLS, registers the callers, and runs this file.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { CLIENTS, call, decide, example, find, follow, inspect, open, press, sees, shows, startInOffice, summaryOf, textOf } from "./browser.js";

const { NUMBER, DUPLICATE, PROVIDER, CLINICIAN_TOKEN, HOSPITAL_TOKEN, OFFICE_TOKEN, ROLE } = process.env;
const fhir = { "Content-Type": "application/fhir+json" };

await call(CLIENTS + "/summary-care-record/FHIR/R4/Bundle", summaryOf(NUMBER, { Allergies: "<p>Penicillin</p>" }),
  { ...fhir, Authorization: "Bearer " + CLINICIAN_TOKEN, "NHSD-Session-URID": ROLE });
for (const name of ["plain", "half", "empty", "fhir", "tiff", "rtf", "moved", "denied"]) {
  const pointer = { ...example("pointer", NUMBER), description: `Plan ${name}.` };
  pointer.content[0].attachment.url = `${PROVIDER}/${name}`;
  await call(CLIENTS + "/record-locator/producer/FHIR/R4/DocumentReference", pointer,
    { ...fhir, Authorization: "Bearer " + HOSPITAL_TOKEN, "NHSD-End-User-Organisation-ODS": "RR8" });
}

async function signIn(path, token) {
  const page = await open(CLIENTS + path);
  await page.getByLabel("Access token").fill(token);
  await Promise.all([page.waitForEvent("load"), press(page, /^Sign in$/)]);
  return page;
}

async function openRecord() {
  const page = await signIn("/records/", CLINICIAN_TOKEN);
  await follow(page, "Find a person"); // without a choice of role
  await sees(page, "strict-roles", /Clinical practitioner.* at .*A83008/, /Receptionist.* at .*Y12345/);
  assert.doesNotMatch(await textOf(page), /S8000/);
  await page.getByLabel("Clinical practitioner").check();
  await press(page, "Continue");
  await page.waitForURL(CLIENTS + "/records/");
  await find(page, NUMBER);
  await press(page, "They agree");
  await shows(page, "Penicillin", ".allergic");
  return page;
}

test("each document of a provider is shown whole, or the page says why not, and the consent holds meanwhile", async () => {
  const page = await openRecord();
  await inspect(page, "strict-record");
  const openDocument = (name) => follow(page.locator("#pointers li", { hasText: `Plan ${name}.` }), "Open the document");
  for (const [name, ...texts] of [
    ["plain", "Give 50 µg", "RUSHWORTH, Ada"],
    ["half", "Give 50 µg", "This document is incomplete"],
    ["empty", "This document is incomplete", "sent nothing"],
    ["moved", "pointed to another address"],
    ["denied", "did not allow you to open it"],
  ]) {
    await openDocument(name);
    await sees(page, "document-" + name, ...texts);
    assert.equal(/incomplete/.test(await textOf(page)), ["half", "empty"].includes(name));
    await follow(page, "Back to the record");
    await shows(page, "Penicillin", ".allergic");
  }
  for (const [start, name, content] of [
    [() => openDocument("fhir"), "document.json", '{"resourceType":"CarePlan"}'],
    [() => openDocument("tiff"), "document.tiff", "tiff"], [() => openDocument("rtf"), "document.rtf", "rtf"],
    [() => openDocument("plain").then(() => follow(page, "Download the document")), "document.txt", "Give 50 µg"],
  ]) {
    const [download] = await Promise.all([page.waitForEvent("download"), start()]);
    assert.deepEqual([download.suggestedFilename(), readFileSync(await download.path(), "utf8")], [name, content]);
  }
});

test("the guide's scopes open every panel, and a panel without its scope names it", async () => {
  const page = await openRecord();
  await page.getByLabel("Words to find").fill("penicillin");
  await press(page, "Search");
  await sees(page, "strict-search", "See the summary");
  assert.doesNotMatch(await textOf(page), /scope|Not searched|could not be read/i);

  const lacking = await signIn("/records/", OFFICE_TOKEN);
  await find(lacking, NUMBER);
  await sees(lacking, "strict-scopes", ...["immunisation-fhir-api", "summary-care-record", "implant-registry", "pathology", "record-locator"]
    .map((api) => new RegExp(`needs the scope \\S+:${api}`)));
});

test("the back office signs in with its token, and merges two records", async () => {
  const page = await signIn("/records/office/", OFFICE_TOKEN);
  await follow(page, "Back office");
  await sees(page, "strict-office", "Compare records");
  assert.doesNotMatch(await textOf(page), /Open a pair of duplicates/);
  await startInOffice(page, "Compare records", DUPLICATE, NUMBER);
  await page.getByRole("link", { name: "Keep" }).last().click();
  await decide(page, "Merge the records");
  await sees(page, "strict-merged", "The records were merged");
});

test("a cookie opens nothing after its sign-out", async () => {
  const page = await openRecord(), record = page.url(), cookies = await page.context().cookies();
  await press(page, "Sign out");
  await page.waitForURL(CLIENTS + "/");
  await page.context().addCookies(cookies);
  await page.goto(record);
  await sees(page, "strict-signed-out", "Access token");
  assert.doesNotMatch(await page.content(), /Rushworth/i);
});

test("an unattended record leaves the screen when its token expires", async () => {
  const page = await openRecord();
  await page.clock.setFixedTime(Date.now() + 11 * 60 * 1000);
  await sees(page, "strict-expired", "Your token has expired");
  assert.doesNotMatch(await page.content(), /Rushworth/i);
});

test("the API page promises no tokens", async () => {
  const page = await open(CLIENTS + "/docs");
  await shows(page, /\d+ of \d+ operations/);
  await page.getByRole("searchbox").fill("oauth2/token");
  await page.locator(".operation:visible > summary").first().click();
  await sees(page, "strict-api", "This page cannot get a token from this node", "application/x-www-form-urlencoded");
  assert.doesNotMatch(await textOf(page), /gets the token that it needs/);
  assert.doesNotMatch(await page.getByLabel(/^Body/).inputValue(), /^\{/);
});
