// Checks that the record view and the back office leave nothing out, and do not outlive what they show.
// TestRecordsInABrowser starts a sandbox of one node, and runs this file.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import {
  ADMIN, CLIENTS, as, call, change, decide, find, follow, get, inspect, newPatient, open, openTab, patients, press, sees, shows,
  startInOffice, textOf, tokenOf, until,
} from "./browser.js";
import { braille, extension, identity, interpreter, merge, openOffice, openRecord, sendResult, survivorOf, table, upload } from "./sandbox.js";

async function accessesTo(number, user) {
  const page = await open(ADMIN + "/console/audit");
  await page.getByLabel(number ? "NHS number" : "or user").fill(number ?? user);
  await page.getByLabel("Reason").fill("complaint 17");
  await page.getByLabel("Auditor’s token").fill(await tokenOf("app:auditor"));
  await Promise.all([page.waitForEvent("load"), press(page, "Show accesses")]);
  return page;
}

test("the banner names each substance with its qualifiers, and a standard heading causes no warning", async () => {
  const number = await newPatient();
  await upload(number, { "General Practice Summary": "<p>Created by the practice</p>", Allergies: table(
    ["Date", "Causative agent", "Description", "Severity", "Certainty"], ["2009", "Penicillin", "Anaphylaxis", "Severe", "Certain"],
    ["2015", "Ibuprofen", "Rash", "Mild", "Certain"], ["2020", "Codeine", "Rash", "Mild", "Refuted"]) });
  const page = await openRecord(number);
  await press(page, "They agree");
  await sees(page, "banner", /Penicillin.*Anaphylaxis.*Severe/, /Ibuprofen.*Rash/, /Codeine.*Refuted/);
  assert.match(await textOf(page, ".band"), /Penicillin[^]*Ibuprofen[^]*Codeine.*Refuted/);
  assert.doesNotMatch(await textOf(page), /may mention allergies/);
});

test("every report is listed by date, the focus stays with its result, and an open result follows its withdrawal", async () => {
  const number = await newPatient(), identifier = randomUUID();
  const report = (text, conclusion, effectiveDateTime) => ({ code: { text }, conclusion, effectiveDateTime });
  const blood = report("Full blood count", "Normal", "2024-03-01"), salts = report("Urea and electrolytes", "Critical potassium", "2024-03-02");
  await sendResult(number, identifier, blood, salts);
  await sendResult(number, randomUUID(), report("Thyroid function", "Raised", "2019-01-01"));
  const page = await openRecord(number);
  await sees(page, "results", "Critical potassium", "Normal");
  assert.deepEqual(await page.locator("#results h3 bdi").allTextContents(), ["Urea and electrolytes", "Full blood count", "Thyroid function"]);

  for (const [width, name] of [[320, "Ferritin"], [1366, "Vitamin D"]]) {
    await page.setViewportSize({ width, height: 850 });
    await page.locator("#results li", { hasText: "Full blood count" }).getByRole("link").focus();
    await sendResult(number, randomUUID(), report(name, "Low", "2025-01-01"));
    await shows(page, name, "#results");
    assert.match(await page.locator("#results li:has(a:focus)").innerText(), /Full blood count/);
  }

  await page.keyboard.press("Enter");
  await page.waitForURL(/result/);
  assert.match(await textOf(page, "footer"), /As of \d\d-\w+-\d{4}, \d\d:\d\d/);
  await sendResult(number, identifier, { ...blood, status: "entered-in-error" }, salts);
  await sees(page, "result-withdrawn", "The laboratory has withdrawn this report");
});

test("an open result leaves the screen when an unmerge gives it to another person", async () => {
  const source = await newPatient(), target = await newPatient();
  await sendResult(source, randomUUID(), {});
  await merge(source, target);
  const page = await openRecord(target);
  await follow(page, "Open the result");
  await shows(page, "Serum potassium");
  await identity("unmerge", { patient: source });
  await sees(page, "result-unmerged", "no longer this person’s");
});

test("a patient reaches an early access behind many later ones, on a page in her own words", async () => {
  const number = await newPatient(), url = `${CLIENTS}${patients}/${number}`;
  await upload(number, { Allergies: "<p>Penicillin</p>" });
  await get(url, await as("user:clinician:RR8"));
  await get(url, await as("app"));
  for (let i = 0; i < 700; i++) await get(url);
  const page = await openRecord(number);
  await press(page, "Sign in as this person");
  await page.waitForURL(/person/);
  await until("the accesses are stored", async () => (await page.reload()) && /Earlier accesses/.test(await textOf(page)));
  await sees(page, "own-record", /\(\d{3} requests\)/, "see the summary that you can download");
  assert.doesNotMatch(await textOf(page), /not shown to you|operators|demographics|patientrecord|sandbox|the person/i);
  await follow(page, "Earlier accesses");
  await sees(page, "own-earlier", "ASHMERE HOSPITALS NHS TRUST (RR8)");
  await inspect(page, "own-earlier");

  await identity("restrict", { patient: number }, { name: "confidentiality", valueCode: "R" });
  await follow(page, "Back to my record");
  await sees(page, "own-restricted", "Your record is restricted");
  assert.doesNotMatch(await textOf(page), /not shown to you|this person/i);
});

test("a patient's refusal is explained in words", async () => {
  const number = await newPatient();
  await upload(number, { Allergies: "<p>Penicillin</p>" });
  const part = [{ name: "nhsNumber", valueString: number },
    { name: "permissionCode", valueCoding: { system: "https://fhir.nhs.uk/CodeSystem/SCR-ACSPermission", code: "No" } }];
  await call(CLIENTS + "/summary-care-record/FHIR/R4/$setPermission", { resourceType: "Parameters", parameter: [{ name: "setPermissions", part }] },
    { ...(await as("user:clinician")), "NHSD-Session-URID": "555254240100" });
  const page = await openRecord(number);
  await sees(page, "refusal", "The patient has chosen not to share their summary");
  assert.doesNotMatch(await textOf(page), /ACF|420/);
});

test("a search warns of another person's number, reads any grouping of digits, and offers a close match", async () => {
  const number = await newPatient({ name: [{ use: "usual", family: "Hollingworth", given: ["Beatrice"] }] });
  const page = await openRecord("margery smith " + number);
  await sees(page, "search-mismatch", "has another name or birth date than you typed");
  await find(page, `${number.slice(0, 5)} ${number.slice(5)}`);
  await sees(page, "search-grouped", "HOLLINGWORTH, Beatrice", "Details");
  await find(page, "beatrice holingworth 6 5 1950");
  await sees(page, "search-close", "HOLLINGWORTH");
  assert.doesNotMatch(await textOf(page), /No person matches/);
});

test("the versions show every change, a merge and an invalidation", async () => {
  const number = await newPatient({ telecom: [{ system: "phone", use: "mobile", value: "07700900001" }], extension: [interpreter] });
  const { telecom } = await get(`${CLIENTS}${patients}/${number}`);
  await change(number, { op: "replace", path: "/telecom/0", value: { ...telecom[0], value: "07700900002" } },
    { op: "test", path: "/extension/0/url", value: interpreter.url }, { op: "test", path: "/extension/0/extension/1/url", value: "interpreterRequired" },
    { op: "replace", path: "/extension/0/extension/1/valueBoolean", value: false });
  const valueReference = { identifier: { system: "https://fhir.nhs.uk/Id/ods-organization-code", value: "VNE51" } };
  await change(number, { op: "add", path: "/extension/-", value: extension("NominatedPharmacy", { valueReference }) });
  const page = await open(ADMIN + "/console/versions");
  const versionsOf = (one) => page.getByLabel("NHS number").fill(one).then(() => press(page, "Show versions"));
  await versionsOf(number);
  await sees(page, "versions-all", "07700900002", /interpreter/, "VNE51");

  const merged = await newPatient(), invalid = await newPatient();
  await merge(merged, number);
  await identity("invalidate", { patient: invalid });
  await versionsOf(merged);
  await sees(page, "versions-merged", "Merged into " + number);
  await versionsOf(invalid);
  await sees(page, "versions-invalidated", /invalidated/i);
});

test("a comparison and a merge's preview show the needs that would be lost", async () => {
  const source = await newPatient({ extension: [interpreter, braille] }), target = await newPatient();
  const page = await openOffice();
  await startInOffice(page, "Compare records", source, target);
  await sees(page, "office-needs", /^[1-9] differences$/, "interpreter", "Braille");
  await page.getByRole("link", { name: "Keep" }).last().click();
  await sees(page, "office-needs-preview", /differ in: language, contact preference/, "Braille");
});

test("a confirmation applies only to its preview, and an outcome shows the present", async () => {
  const source = await newPatient(), target = await newPatient();
  const page = await openOffice(), other = await openTab(page.context(), CLIENTS);
  await startInOffice(page, "Compare records", source, target);
  await page.getByRole("link", { name: "Keep" }).last().click();
  await startInOffice(other, "Compare records", source, target);
  await decide(other, "Not the same person");
  await shows(other, "Recorded as two people");
  await decide(page, "Merge the records");
  await sees(page, "office-stale-merge", "Nothing was changed", "has recorded that these are two people");
  assert.equal(await survivorOf(source), source);
  await startInOffice(other, "Compare records", source, target);
  await sees(other, "office-two-people", "has recorded that these are two people");

  await page.getByRole("button", { name: "Merge the records" }).dblclick({ delay: 30 });
  await shows(page, "The records were merged");
  await startInOffice(other, "Undo a merge", source);
  await shows(other, "nothing has changed yet");
  await identity("unmerge", { patient: source });
  await page.reload();
  await sees(page, "office-old-outcome", "has since been undone", "is a patient of its own", /Confirmed on .*\d\d:\d\d/);
  assert.doesNotMatch(await textOf(page), /Undo this merge/);
  await merge(source, target);
  await decide(other, "Undo the merge");
  await sees(other, "office-stale-undo", "Nothing was changed");
  assert.equal(await survivorOf(source), target);
});

test("the list of duplicates follows a merge at once, and errors are in the office's words", async () => {
  const page = await openOffice();
  const listed = () => until("a pair is listed", async () => (await page.reload()) && (await page.locator(".hit").count()));
  await listed();
  const pair = await page.locator(".hit .number").allTextContents();
  await follow(page, "Compare");
  await follow(page, "Keep");
  await decide(page, "Merge the records");
  await sees(page, "office-outcome", "Back to the list");
  await follow(page, "Back to the list");
  await sees(page, "office-list-after", "0 pairs");
  await follow(page, "Back office");
  await press(page, "Open a pair of duplicates");
  await page.waitForURL(/duplicates/);
  await listed();
  await sees(page, "office-second-pair", "1 pair");
  assert.notDeepEqual(await page.locator(".hit .number").allTextContents(), pair);

  await startInOffice(page, "Possible duplicates at a practice", "Z99999");
  await sees(page, "office-unknown-practice", "Unknown practice");
  await startInOffice(page, "Undo a merge", await newPatient());
  await sees(page, "office-error", "This would be rejected");
  assert.doesNotMatch(await textOf(page), /in patient|-patient/);
  await startInOffice(page, "Compare records", await newPatient({ deceasedDateTime: "2024-01-01T00:00:00Z" }), await newPatient());
  await follow(page, "Keep");
  await sees(page, "office-error-death", "This would be rejected");
  assert.doesNotMatch(await textOf(page), /-patient|source|target/);
});

test("example patients and the back office work side by side, and the audit log has true reasons, roles and people", async () => {
  const first = await open(CLIENTS), second = await openTab(first.context(), CLIENTS);
  await press(first, "Margaret Okafor");
  await shows(first, "Penicillin", ".allergic");
  await press(second, "Ifeoma Hartley");
  await shows(second, "Penicillin", ".allergic");
  const office = await openTab(first.context(), CLIENTS + "/records/office/");
  await press(office, "Open a pair of duplicates");
  await shows(office, "Possible duplicates at");
  for (const [tab, name] of [[first, "OKAFOR"], [second, "HARTLEY"]]) {
    await tab.reload();
    await sees(tab, "example-" + name.toLowerCase(), name, "Timeline");
  }

  const audit = await accessesTo("9995000008");
  await until("the access is stored", async () => (await audit.reload()) && /a synthetic example patient/.test(await textOf(audit)));
  await sees(audit, "audit-example", "a synthetic example patient", "in the role");
  assert.doesNotMatch(await textOf(audit), /agreed/);
  const reader = await as("user:clinician");
  const numbers = [await newPatient(), await newPatient(), await newPatient(), await newPatient()];
  const byUser = await accessesTo(undefined, "555254239107");
  const people = byUser.locator("tr", { hasText: "a list" }).getByText("4 people").first();
  await until("one row has all four", async () => {
    await Promise.all(numbers.map((number) => get(`${CLIENTS}${patients}/${number}`, { ...reader, "Vertebra-Reason": "a list" })));
    return (await byUser.reload()) && people.count();
  });
  await people.click();
  await sees(byUser, "audit-people", numbers[3].replace(/(...)(...)/, "$1 $2 "));
});

test("the manual's contents and pages are within reach at every width, and its search finds the runbook", async () => {
  const page = await open(CLIENTS + "/manual/deploy/RUNBOOK");
  for (const width of [320, 1024, 1366, 1600]) {
    await page.setViewportSize({ width, height: 850 });
    await page.goto(CLIENTS + "/manual/deploy/RUNBOOK");
    const isInView = async (locator) => { const { y } = await locator.boundingBox(); return y >= -1 && y < 850; };
    const contents = page.getByText("On this page").locator("visible=true");
    assert.ok(await isInView(contents), `the contents are out of view at a width of ${width}`);
    await contents.click();
    await page.locator(":is(.shortcuts, .headings) a:visible", { hasText: "Replace a failed node" }).click();
    assert.match(await page.locator(":target").textContent(), /Replace a failed node/);
    await page.goto(CLIENTS + "/manual/deploy/RUNBOOK");
    if (!(await isInView(page.locator("#manual-pages")))) {
      assert.ok(await isInView(page.getByRole("link", { name: "All pages" })));
      await follow(page, "All pages");
      assert.ok(await isInView(page.locator("#manual-pages")), `the menu is out of reach at a width of ${width}`);
    }
  }
  await page.getByRole("searchbox").fill("replace a failed node");
  await press(page, "Search");
  await sees(page, "manual-replace", "Replace a failed node");
  assert.match(await page.locator(".results h2").first().textContent(), /Replace a failed node/);
});
