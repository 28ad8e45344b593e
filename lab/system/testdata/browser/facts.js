// Checks that a short view leaves out nothing that matters, and that a restricted record keeps its promises.
// TestFactsInABrowser starts a sandbox of one node, and runs this file.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import {
  ADMIN, CLIENTS, as, call, change, decide, example, find, follow, get, inspect, newPatient, open, patients, press, sees, shows,
  startInOffice, summaryOf, textOf, until,
} from "./browser.js";
import { extension, identity, interpreter, merge, openOffice, openRecord, sendResult, table, upload } from "./sandbox.js";

const ods = (value) => ({ identifier: { system: "https://fhir.nhs.uk/Id/ods-organization-code", value } });
const pharmacy = (code) => extension("NominatedPharmacy", { valueReference: ods(code) });
const home = (line, more) => [{ use: "home", line: [line, "Otley"], postalCode: "LS21 3AA", ...more }];
const named = (family, ...given) => [{ use: "usual", family, given }];
const contact = [{ relationship: [{ coding: [{ system: "http://terminology.hl7.org/CodeSystem/v2-0131", code: "C" }] }],
  telecom: [{ system: "phone", value: "07700900462" }] }];
const restrict = (number) => identity("restrict", { patient: number }, { name: "confidentiality", valueCode: "R" });
const medicines = (dose) => table(["Type", "Start date", "Medication item", "Dosage instruction", "Quantity"],
  ["Repeat", "01-Jun-2026", "Sertraline 50mg tablets", dose, "28 tablets"]);

const listed = (file, code, name, kind) =>
  ({ file, csv: `${code},${name},Y63,QWO,1 HIGH STREET,,,LEEDS,,LS6 2AA,19990401,,A,${kind},15F,20200401,,0113 4960000,,,,0,,,,,\n` });
await call(CLIENTS + "/sandbox/v1/seed", { seed: { directory: [
  listed("epraccur", "B86999", "WHARFE SURGERY", "B"), listed("edispensary", "FQ999", "MARKET STREET PHARMACY", "1"),
] } });

async function openSummary(number) {
  const page = await openRecord(number);
  await press(page, "They agree");
  await shows(page, "Summary written");
  return page;
}

const signInAsPatient = (page) => Promise.all([page.waitForEvent("load"), press(page, "Sign in as this person")]);

async function openExample(name) {
  const page = await open(CLIENTS);
  await press(page, name);
  await shows(page, "Penicillin", ".allergic");
  return page;
}

test("a restricted record names no place, or says that it may", async () => {
  const dose = "Market Street Pharmacy (FQ999). Deliver to Heron Close, Otley";
  const restricted = async (writer) => {
    const number = await newPatient({ address: home("22 Heron Close"), extension: [pharmacy("FQ999")],
      generalPractitioner: [{ type: "Organization", ...ods("B86999") }] });
    await upload(number, { Allergies: table(["Description", "Notes"], ["Penicillin", "Seen at Wharfe Surgery"]),
      "Current Repeat Medications": medicines(dose) }, writer);
    await restrict(number);
    return number;
  };
  const number = await restricted("user:clinician:B86999"), page = await openSummary(number);
  await sees(page, "restricted-struck", "Sertraline 50mg", "[withheld] ([withheld]). Deliver to [withheld], [withheld]",
    /Penicillin.*Seen at \[withheld\]/);
  assert.doesNotMatch(await page.content(), /market street|heron|otley|wharfe|FQ999|B86999/i);

  await sees(await openSummary(await restricted("user:clinician")), "restricted-writer", dose,
    "a summary or prescription that your organisation wrote may have all of them");

  await signInAsPatient(page);
  await until("the upload is in the history", async () => (await page.reload()) && /WHARFE/.test(await textOf(page)));
  await sees(page, "restricted-own", "which may include your practice", "WHARFE SURGERY");
});

test("a prescription has its dose's limits and its notes, and keeps them without her places once she is restricted", async () => {
  const number = await newPatient({ name: named("Okafor", "Margaret"), birthDate: "1962-03-14", address: home("22 Heron Close"),
    extension: [pharmacy("FQ999")], generalPractitioner: [{ type: "Organization", ...ods("A83008") }] });
  const order = JSON.parse(JSON.stringify(example("prescription", number)).replaceAll("7B41D0-A83008-0C9E3B", "7B41D1-A83008-0C9E3M")
    .replaceAll("7b41d0", "7b41d1"));
  Object.assign(order.entry[1].resource, { note: [{ text: "Large labels. Ring Ashmere Surgery if it is not collected" }], dosageInstruction: [{
    text: "Two tablets every 4 hours. Market Street Pharmacy delivers to Heron Close", asNeededCodeableConcept: { text: "pain" },
    route: { text: "oral" }, maxDosePerPeriod: { numerator: { value: 8, unit: "tablets" }, denominator: { value: 24, unit: "hours" } },
  }] });
  await call(CLIENTS + "/electronic-prescriptions/FHIR/R4/$process-message", order, await as("user:prescriber"));
  const limits = "only as needed: pain; route: oral; at most 8 tablets in 24 hours";
  const page = await openRecord(number);
  await sees(page, "dose-limits", limits, "Ring Ashmere Surgery");

  await restrict(number);
  await page.reload();
  await sees(page, "restricted-dose", "Co-codamol", "Two tablets every 4 hours. [withheld] delivers to [withheld]", limits,
    "Large labels. Ring [withheld]", "Prescribers and pharmacies are not shown");
  // The user works at her practice, which wrote the order.
  assert.doesNotMatch(await page.locator("main").innerHTML(), /market street|heron|ashmere|A83008|VNE51/i);
});

test("a record has an implant's notes, an allergy's reactions, every critical flag and a mistaken test's status", async () => {
  const number = await newPatient();
  const implant = { ...example("implant", number), note: [{ text: "Not safe for MRI" }] };
  implant.contained[0].udiCarrier[0].carrierHRF += "9";
  await call(CLIENTS + "/implant-registry/FHIR/R4/DeviceUseStatement", implant, await as("app:implants"));

  const summary = summaryOf(number, { Problems: "Asthma" });
  summary.entry.push({ fullUrl: "urn:A1", resource: { resourceType: "AllergyIntolerance", patient: { reference: "urn:P1" },
    clinicalStatus: { coding: [{ system: "http://terminology.hl7.org/CodeSystem/allergyintolerance-clinical", code: "active" }] },
    code: { text: "Amoxicillin" }, onsetString: "since childhood",
    reaction: [{ manifestation: [{ text: "Rash" }], severity: "mild" }, { manifestation: [{ text: "Wheeze" }], severity: "severe" }] } });
  await call(CLIENTS + "/summary-care-record/FHIR/R4/Bundle", summary, await as("user:clinician"));

  const document = example("result", number), at = (name) => document.entry.find(({ fullUrl }) => fullUrl === name).resource;
  const flag = (code) => [{ coding: [{ system: "http://terminology.hl7.org/CodeSystem/v3-ObservationInterpretation", code }] }];
  document.identifier.value = randomUUID();
  Object.assign(at("sodium"), { interpretation: flag("LL"), valueQuantity: { value: 112, unit: "mmol/L" } });
  Object.assign(at("potassium"), { interpretation: flag("HH"), valueQuantity: { value: 7.1, unit: "mmol/L" } });
  Object.assign(at("inr"), { status: "entered-in-error", valueQuantity: { value: 9.9 } });
  await call(CLIENTS + "/pathology-laboratory-reporting/FHIR/R4/Bundle", document, await as("app:lab"));

  const page = await openSummary(number);
  await sees(page, "record-details", "Not safe for MRI", /Rash, mild.*Wheeze, severe.*onset: since childhood/,
    "Serum sodium: Critical low; Serum potassium: Critical high");
  await follow(page, "Open the result");
  await sees(page, "result-mistaken", /entered in error/i, "Critical low", "Critical high");
  assert.equal(await page.locator("tr.abnormal", { hasText: "INR" }).count(), 0);
});

test("a pointer's hit opens its document, which closes with a restriction", async () => {
  const page = await openExample("Grace Nwosu");
  await page.getByLabel("Words to find").fill("daughter");
  await press(page, "Search");
  await sees(page, "hit-pointer", /^Pointers/, "Open the document");
  await follow(page.locator("#content"), "Open the document");
  await sees(page, "document-open", "Download the document");
  await restrict("9995001209");
  await sees(page, "document-restricted", "The record is restricted");
  assert.equal(await page.locator("iframe").count(), 0);
});

test("the banner has a long note whole, and a phone shows a whole dose", async () => {
  const number = await newPatient(), dose = "One tablet each morning, reducing to alternate days after four weeks";
  await upload(number, { "Current Repeat Medications": medicines(dose), Allergies: table(["Date", "Description", "Supporting Information"],
    ["2009", "Adverse reaction to drug", "Collapsed in the waiting room about ten minutes after a first dose of AMOXICILLIN"]) });
  const page = await openSummary(number);
  await inspect(page, "banner-note");
  for (const width of [320, 1366]) {
    await page.setViewportSize({ width, height: 850 });
    await shows(page, /Adverse reaction to drug.*AMOXICILLIN/, ".allergic");
    const cells = await page.locator("#summary tbody td").evaluateAll((all) => all.map((cell) => cell.getBoundingClientRect().right));
    assert.ok(cells.length === 8 && Math.max(...cells) <= width, `a cell ends at ${Math.max(...cells)} of ${width}`);
  }
});

test("the list of results has each report's flag, coded conclusion and error, and a value below its range stands out", async () => {
  const number = await newPatient();
  const send = async (name, edit) => {
    const document = example("result", number), resources = document.entry.map(({ resource }) => resource);
    const having = (text) => resources.find(({ code }) => code?.text === text);
    const report = having("Blood tests");
    document.identifier.value = randomUUID();
    report.code.text = name;
    edit({ report, having, composition: resources.find(({ resourceType }) => resourceType === "Composition") });
    await call(CLIENTS + "/pathology-laboratory-reporting/FHIR/R4/Bundle", document, await as("app:lab"));
  };
  await send("Critical salts", ({ report, having }) => {
    delete report.conclusion;
    having("Serum potassium").valueQuantity.value = 7.1;
    having("Serum potassium").interpretation = [{ coding: [{ system: "http://terminology.hl7.org/CodeSystem/v3-ObservationInterpretation", code: "HH" }] }];
    Object.assign(having("Serum sodium").valueQuantity, { comparator: "<", value: 110 });
    delete having("Serum sodium").interpretation;
  });
  await sendResult(number, randomUUID(), { conclusion: undefined,
    conclusionCode: [{ coding: [{ system: "http://snomed.info/sct", code: "14140009", display: "Hyperkalaemia" }] }] });
  await send("Mistaken tests", ({ composition }) => (composition.status = "entered-in-error"));
  const page = await openRecord(number), row = (name) => page.locator("#results li", { hasText: name });
  await sees(page, "results-flags", /^critical$/, "Hyperkalaemia", "entered in error");
  assert.match(await row("Critical salts").innerText(), /critical/);
  assert.doesNotMatch(await row("Mistaken tests").innerText(), /final|INR 2\.6/);
  await follow(row("Critical salts"), "Open the result");
  await sees(page, "result-below", /< ?110/);
  assert.equal(await page.locator("tr.abnormal", { hasText: "Serum sodium" }).count(), 1);
});

test("a comparison excuses nothing and uses displays, and a merge's preview names what is lost", async () => {
  const source = await newPatient({ address: home("Flat 1, 23 High Street"), contact, extension: [pharmacy("FQ999"), interpreter] });
  const target = await newPatient({ address: home("Flat 12, 3 High Street") });
  const page = await openOffice();
  await startInOffice(page, "Compare records", source, target);
  await sees(page, "compare-flats", "4 differences", "French", "07700900462", /Emergency Contact/i);
  assert.match(await page.locator("tr", { hasText: "High Street" }).innerText(), /differs/);
  assert.doesNotMatch(await textOf(page, ".compare"), /system:|code:/);
  await page.getByRole("link", { name: "Keep" }).last().click();
  await sees(page, "compare-lost", /differ in:.*pharmacy/, /differ in:.*emergency/);

  const invalid = await newPatient();
  await identity("invalidate", { patient: invalid });
  await startInOffice(page, "Compare records", source, invalid);
  await sees(page, "compare-unread", `The record ${invalid.replace(/(...)(...)/, "$1 $2 ")} could not be read`);
});

test("the versions show each of two changes in one request", async () => {
  const number = await newPatient({ name: named("Macdonald", "Ada"), address: home("1 Pier Road", { period: { start: "2020-01-01" } }) });
  const edit = async (element, changes) => {
    const [old] = (await get(`${CLIENTS}${patients}/${number}`))[element];
    await change(number, { op: "replace", path: `/${element}/0`, value: { ...old, ...changes } });
  };
  await edit("address", { postalCode: "LS21 3AB", period: { start: "2020-02-02" } });
  await edit("name", { given: ["Ada", "Mary"], suffix: ["MA"] });
  await edit("name", { family: "MacDonald", given: ["Adah", "Mary"] });
  await change(number, { op: "add", path: "/deceasedDateTime", value: "2026-01-02T10:00:00+00:00" }, { op: "add", path: "/extension/-", value:
    extension("DeathNotificationStatus", { extension: [{ url: "deathNotificationStatus", valueCodeableConcept: { coding: [
      { system: "https://fhir.hl7.org.uk/CodeSystem/UKCore-DeathNotificationStatus", code: "1" }] } }] }) });
  const page = await open(ADMIN + "/console/versions");
  await page.getByLabel("NHS number").fill(number);
  await press(page, "Show versions");
  await sees(page, "versions-both", "LS21 3AB", "MacDonald", /Informal/);
  const now = async (version) => (await page.locator("li", { hasText: `Version ${version} ` }).locator("ins").allInnerTexts()).join("\n");
  for (const [version, ...texts] of [[2, /LS21 3AB/, /02-Feb-2020|2020-02-02/], [3, /Mary/, /\bMA\b/], [4, /MacDonald/, /Adah/]]) {
    for (const text of texts) assert.match(await now(version), text);
  }
  assert.doesNotMatch(await textOf(page), /system:|code:/);
});

test("a merge's preview warns of two people behind merged numbers, and a form reports what it did", async () => {
  const x = await newPatient(), y = await newPatient(), z = await newPatient();
  await identity("not-duplicate", { patient: x, "other-patient": y });
  await merge(y, z);
  const page = await openOffice();
  await startInOffice(page, "Compare records", x, z);
  await page.getByRole("link", { name: "Keep" }).last().click();
  await sees(page, "merge-behind", /two people/);

  const sent = page.waitForRequest((request) => request.method() === "POST");
  await decide(page, "Merge the records");
  await shows(page, "The records were merged");
  const request = await sent, confirmed = (await textOf(page)).match(/Confirmed on [^.]+/)[0];
  await call(CLIENTS + "/sandbox/v1/clock", { advance: "PT2M" });
  const again = await page.request.post(request.url(), { form: request.postDataJSON() });
  await page.goto(again.url());
  await sees(page, "merge-repeated", confirmed);

  await startInOffice(page, "Undo a merge", x);
  await shows(page, "nothing has changed yet");
  await page.context().clearCookies();
  await decide(page, "Undo the merge");
  await sees(page, "form-signed-out", "Nothing was changed");
});

test("a search finds misspelt names of several words, and says that a number was replaced", async () => {
  const page = await open(CLIENTS);
  for (const [line, birthDate, family, ...given] of [
    ["anna van der burg 1/2/71", "1971-02-01", "Van der Berg", "Anna"], ["siobhan o brian 6/5/80", "1980-05-06", "O'Brien", "Siobhan"],
    ["okafer margaret adaeze 14/3/62", "1962-03-14", "Okafor", "Margaret", "Adaeze"],
    ["smith jones 4/4/66", "1966-04-04", "Smith-Jones", "Carys"], ["o brien 3.2.1970", "1970-02-03", "O'Brien", "Niamh"],
    ["Susan Male 9/7/75", "1975-07-09", "Male", "Susan"],
  ]) {
    await newPatient({ name: named(family, ...given), birthDate });
    await find(page, line);
    await sees(page, "search-" + birthDate, family.toUpperCase(), given[0]);
  }
  const old = await newPatient({ name: named("Pickersgill", "Ada") });
  await merge(old, await newPatient());
  await find(page, `ada pickersgill 6/5/50 ${old}`);
  await sees(page, "search-replaced", "was replaced");
});

test("a sandbox names its own panels in the access history, and explains an example who has a new identity", async () => {
  const page = await openExample("Margaret Okafor");
  await signInAsPatient(page);
  await until("the accesses are stored", async () => (await page.reload()) && /upkeep of this service/i.test(await textOf(page)));
  assert.match(await page.locator("#looked tr", { hasText: "upkeep" }).first().innerText(), /The staff who run this service/);
  await sees(page, "own-operators", "The staff who run this service");

  await identity("new-identity", { patient: "9995000008" }, { name: "cause", valueCode: "adoption" },
    { name: "patient-details", resource: { resourceType: "Patient", name: named("Thorne", "Ada") } });
  await page.goto(CLIENTS);
  await press(page, "Margaret Okafor");
  await sees(page, "example-withdrawn", "has a new identity");
  await follow(page, "Choose another example");
  await press(page, "open a full record");
  await sees(page, "example-next", "HARTLEY", "Timeline");
});

test("the manual's search leads to the procedure for a node that has died", async () => {
  const page = await open(CLIENTS + "/manual");
  for (const words of ["replace a node", "node died"]) {
    await page.goto(`${CLIENTS}/manual/search?${new URLSearchParams({ q: words })}`);
    await sees(page, "manual-died", "Replace a failed node");
    assert.match(await page.locator(".results h2").first().textContent(), /Replace a failed node|Replacing a node|A node is lost/);
  }
});
