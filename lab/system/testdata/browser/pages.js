// Uses every page and action in Chromium. TestPagesInABrowser starts the sandbox of four nodes, fills it from ../pages.txt and
// runs this file.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { test } from "node:test";
import {
  ADMIN, CLIENTS, browser, call, change, confirm, find, follow, inspect, open, patients, press, sees, shows, summaryOf, tokenOf,
} from "./browser.js";

const { REPORT } = process.env;

test("a developer reads the manual and sends a request from the API's forms", async () => {
  const page = await open(CLIENTS);
  await follow(page, "Manual");
  await follow(page, "Architecture");
  await shows(page, "The path of a write");
  await inspect(page, "manual");
  assert.ok(await page.locator("article img").evaluateAll((images) => images.length > 0 && images.every((i) => i.naturalWidth > 0)));
  await page.getByRole("link", { name: "API", exact: true }).click();
  await shows(page, /\d+ of \d+ operations/);
  await page.getByRole("searchbox").fill("event-types");
  await shows(page, "This is a sandbox.");
  await page.locator(".operation:visible > summary").first().click();
  await press(page, "Send");
  await shows(page, "200 OK");
  await inspect(page, "api");
});

test("the API page begins with the core services, and its navigation works on a desk and on a phone", async () => {
  for (const width of [1366, 320]) {
    const page = await open(CLIENTS + "/docs", { viewport: { width, height: 850 } });
    await shows(page, /\d+ of \d+ operations/);
    assert.deepEqual(await page.locator("#services > section:first-child h3").allTextContents(), [
      "Demographics", "Record pointers: producers", "Record pointers: consumers", "Summary records", "Prescriptions", "Event messages", "Event signals",
    ]);
    assert.equal(await page.getByRole("heading", { name: "Other services" }).count(), 0, "every service has a group in docs.js");
    const contents = page.getByRole("navigation", { name: "Services" });
    const isInView = async (locator) => { const { y } = await locator.boundingBox(); return y >= 0 && y < 850; };
    await contents.getByRole("link", { name: "Prescriptions", exact: true }).click();
    assert.ok(await isInView(page.locator("#Prescriptions h3")));
    await contents.locator("[aria-current]", { hasText: /^Prescriptions$/ }).waitFor();
    if (width === 320) await follow(page.locator("#Prescriptions"), "All services");
    assert.ok(await isInView(contents), `the navigation is out of view at a width of ${width}`);
    await page.getByRole("searchbox").fill("event-types");
    assert.deepEqual(await contents.locator("summary:visible").allTextContents(), ["Core services"]);
    if (width === 1366) await page.getByRole("searchbox").fill("").then(() => inspect(page, "api-contents"));
  }
});

test("a benchmark's report shows its verdict first, and its charts are readable on a desk and on a phone", async () => {
  const url = CLIENTS + "/report.html"; // no node serves a report, so the browser is given the file
  const page = await open(CLIENTS);
  await page.route(url, (route) => route.fulfill({ path: REPORT }));
  await page.goto(url);
  const headings = await page.locator("h2").allTextContents();
  assert.deepEqual([...headings.slice(0, 2), headings.at(-1)], ["FAILED", "Timeline", "Method"]);
  await inspect(page, "report");
  await sees(page, "report-targets", "the run met");
  assert.doesNotMatch(await page.locator(".verdict").innerText(), /missed/, "failures are not blamed on latency");
  const bands = await page.locator(".plot:visible .shaded").evaluateAll((all) => all.map((band) => band.getBoundingClientRect().x));
  assert.equal(await page.locator("figure:has(.shaded)", { hasText: "CPU" }).count(), 1);
  assert.ok(Math.max(...bands) - Math.min(...bands) < 1, `the fault begins at ${bands}`);
  for (const width of [1366, 320]) {
    await page.setViewportSize({ width, height: 850 });
    const checks = await page.locator(".checks").boundingBox();
    assert.ok(checks.y < 500, `the verdict is out of view at a width of ${width}`);
    assert.ok(await page.locator(".verdict .scroll").evaluate((table) => table.scrollWidth <= table.clientWidth), "the read latencies are cut off");
    const scales = await page.locator(".plot:visible").evaluateAll((plots) => plots.map((p) => p.clientWidth / p.viewBox.baseVal.width));
    assert.equal(scales.length, await page.locator("figure").count());
    assert.ok(scales.every((scale) => scale > 0.8), `the charts' labels shrink to ${scales} at a width of ${width}`);
  }
});

for (const javaScriptEnabled of [true, false]) {
  test(`a developer searches the manual by keyboard, ${javaScriptEnabled ? "with" : "without"} JavaScript`, async () => {
    const page = await open(CLIENTS + "/manual/architecture", { javaScriptEnabled });
    const keys = async (...names) => { for (const name of names) await page.keyboard.press(name); };
    await keys("Tab", "Enter", "Tab"); // the skip link, then the field
    await page.keyboard.type("rotating certificate\n");
    await page.waitForURL(/\/manual\/search\?/);
    await page.locator(".results mark", { hasText: /^rotate$/i }).first().waitFor();
    const heading = await page.locator(".results h2").first().textContent();
    assert.match(heading, /rotat|certificate/i);
    if (javaScriptEnabled) await inspect(page, "manual-search");
    await keys("Tab", "Enter", "Tab", "Tab", "Tab", "Enter"); // past the field and its button to the first result
    await page.waitForURL((url) => url.pathname !== "/manual/search");
    assert.equal(await page.locator(":target").textContent(), heading);
  });
}

test("the manual's search shows markup and long words as text", async () => {
  const page = await open(CLIENTS + "/manual");
  const query = `"><img src=x onerror=alert(1)> ${"w".repeat(120)}`;
  await page.getByRole("searchbox").fill(query);
  await press(page, "Search");
  await shows(page, query, "h1");
  assert.equal(await page.getByRole("searchbox").inputValue(), query);
  assert.equal(await page.locator("main img").count(), 0);
  await inspect(page, "manual-search-odd");
});

test("a death is marked in the search, above the name, after scrolling and on paper", async () => {
  const page = await open(CLIENTS);
  await find(page, "okafore");
  await shows(page, "died 02-Nov-2024", ".hit");
  await follow(page, "OKAFORE, Margaret");
  await shows(page, "Died 02-Nov-2024", ".band [role=alert]");
  await inspect(page, "person-deceased");
  const strip = page.locator(".band .deceased");
  assert.ok((await strip.boundingBox()).y < (await page.locator("h1").boundingBox()).y);
  await page.setViewportSize({ width: 320, height: 600 });
  await follow(page, "Prescriptions");
  assert.ok(await page.locator(".slip .deceased").evaluate((label) => {
    const { x, y, width, height } = label.getBoundingClientRect();
    return document.elementFromPoint(x + width / 2, y + height / 2) === label;
  }), "the label stays in view");
  await page.emulateMedia({ media: "print" });
  assert.equal(await strip.evaluate((e) => getComputedStyle(e).color), "rgb(0, 0, 0)", "printers omit backgrounds");
});

test("the full record shows an e-referral, no failed panel and no jargon", async () => {
  const page = await open(CLIENTS);
  await press(page, "open a full record");
  await shows(page, /cardiology, routine, booking reference \d{12}/i, "#referrals");
  assert.deepEqual(await page.locator(".panel :is(.none, .broken), .dose .absent").allTextContents(), []);
  assert.doesNotMatch(await page.locator("main").innerText(), /(?<!-)pointer|may be incomplete/i); // an event's type may have the word
  await inspect(page, "person-example");
});

test("a clinician opens a result, whose abnormal value stands out without colour", async () => {
  const page = await open(CLIENTS);
  const reads = async () => {
    const headers = { method: "GET", Authorization: "Bearer " + (await tokenOf("patient-access:9995000008")) };
    const log = await call(`${CLIENTS}/access-record/FHIR/R4/AuditEvent?patient=https://fhir.nhs.uk/Id/nhs-number|9995000008`, undefined, headers);
    return ((await log.json()).entry ?? []).filter(({ resource }) => resource.subtype[0].code === "results/ReadResult").length;
  };
  await press(page, "open a full record");
  await shows(page, "Electrolytes", "#results");
  // Each update of the open result would be another read.
  await page.route("**/records/result/*", (route) => (route.request().headers()["vertebra-refresh"] ? route.fulfill({ status: 204 }) : route.continue()));
  await follow(page, "Open the result");
  await shows(page, "1 flagged value");
  await inspect(page, "result");
  // An access reaches the patient's access record about a second later.
  for (const deadline = Date.now() + 60_000; await reads() === 0 && Date.now() < deadline;) {
    await new Promise((paced) => setTimeout(paced, 500));
  }
  assert.equal(await reads(), 1, "only opening the result reads the document");
  for (const width of [1366, 320]) {
    await page.setViewportSize({ width, height: 850 });
    const row = page.locator("tr.abnormal");
    assert.match(await row.innerText(), /Serum potassium\s+5\.7 mmol\/L\s+! High\s+3\.5 to 5\.3 mmol\/L/);
    assert.equal(await row.evaluate((e) => getComputedStyle(e).borderLeftWidth), "6px");
    const weight = (value) => page.getByText(value).evaluate((e) => Number(getComputedStyle(e).fontWeight));
    assert.ok(await weight("5.7 mmol/L") > await weight("139 mmol/L"));
  }
  await follow(page, "Back to the record");
  await shows(page, "Penicillin", ".allergic");
});

test("a clinician opens the care plan, and the patient sees that access", async () => {
  const page = await open(CLIENTS);
  await find(page, "margaret okafor 14 3 62");
  await follow(page, "OKAFOR, Margaret Adaeze");
  await shows(page, "LARKSPUR SURGERY (Y12345)", "#details");
  await shows(page, "ASHMERE HOSPITALS NHS TRUST (RR8)", "#pointers");
  await follow(page, "Open the document");
  await shows(page, "OKAFOR, Margaret Adaeze", ".band");
  await shows(page.frameLocator("iframe"), "Signs that I am becoming unwell", "body");
  assert.equal(await page.frames()[1].evaluate(() => origin), "null", "the provider's page does not have the node's origin");
  await inspect(page, "document");
  await follow(page, "Back to the record");
  await press(page, "Sign in as this person");
  await page.locator("#looked tr", { hasText: "ASHMERE HEALTH CENTRE (A83008)" }).filter({ hasText: /documents held elsewhere/i }).first().waitFor();
});

test("a clinician finds a person by keyboard, reads the record and sees it change", async () => {
  const page = await open(CLIENTS, { permissions: ["clipboard-read", "clipboard-write"] });
  await inspect(page, "start");
  await press(page, "Copy");
  await shows(page, "Copied");
  assert.match(await page.evaluate(() => navigator.clipboard.readText()), /^curl -H 'X-Request-ID: \S+' http:\S+\/Patient\/\d{10}$/);

  await page.reload();
  for (const key of ["Tab", "Enter", "Tab"]) await page.keyboard.press(key); // the skip link, then the field
  await page.keyboard.type("margaret okafor 14 3 62\n");
  await shows(page, "1 person matches");
  await inspect(page, "search");
  await follow(page, "OKAFOR, Margaret Adaeze");
  await shows(page, "Ask first.");
  await inspect(page, "person-ask");
  await press(page, "They agree");
  await shows(page, "Penicillin", ".allergic");
  assert.equal(await page.evaluate(() => document.cookie), "");

  await page.locator("#details summary").click();
  await change("9995000008", { op: "add", path: "/telecom/-", value: { system: "email", use: "home", value: "m.okafor@example.com" } });
  await shows(page, "m.okafor@example.com");
  await page.locator("#events [data-changed]").waitFor(); // each panel is a call of its own, and may change a refresh later
  assert.equal(await page.locator("#details:has([data-changed]) details[open] summary:focus").count(), 1, "the panel says when, and keeps its fold and the focus");
  assert.deepEqual(await page.locator("section:has([data-changed])").evaluateAll((panels) => panels.map(({ id }) => id)), ["details", "versions", "events"]);
  assert.match(await page.locator("#details header").evaluate((head) => getComputedStyle(head, "::after").content), /Changed at .*\d\d:\d\d/);
  await inspect(page, "person");

  const record = page.url();
  // The old page refreshes while the next is still loading, and finds that its session has ended.
  await page.route("**/records/sign-in", async (route) => {
    const response = await route.fetch({ maxRedirects: 0 });
    await page.waitForResponse((refresh) => refresh.url() === record && !refresh.ok());
    await page.waitForEvent("request", (next) => next.url() === record);
    await route.fulfill({ response });
  }, { times: 1 });
  await press(page, "Sign in as this person");
  await shows(page, "A83008", "#looked");
  await inspect(page, "person-own");
  await press(page, "Sign out");
  await page.waitForURL(CLIENTS + "/");
  await page.goto(record);
  await shows(page, "This link is no longer valid");
  await inspect(page, "notice");
  await follow(page, "Start");
  await press(page, "open a full record");
  await shows(page, "Penicillin", ".allergic");
  await page.getByLabel("Words to find in this record").fill("cillin");
  await page.keyboard.press("Enter");
  await shows(page, "Penicillin", "#content");
  await inspect(page, "person-words");
});

test("odd and restricted records, and a pasted token", async () => {
  const page = await open(CLIENTS + "/records/sign-in");
  await inspect(page, "sign-in");
  await page.getByLabel("Access token").fill("Bearer " + (await tokenOf("user:clinician")));
  await press(page, /^Sign in$/);
  await shows(page, "You are user 555254239107", "footer");
  await find(page, "999 500 0040");
  await shows(page, "<script>alert(1)</script>", "h1");
  await inspect(page, "person-odd");
  await find(page, "9995000032");
  await shows(page, "This record is restricted");
  await inspect(page, "person-restricted");
  await find(page, "qwistgard 31 2 1980");
  await shows(page, "is not a birth date");
  await inspect(page, "search-problem");
});

test("without JavaScript a record is found and read, and Back works", async () => {
  const page = await open(CLIENTS, { javaScriptEnabled: false });
  await find(page, "Okafor, Margaret zz994qt");
  await follow(page, "OKAFOR, Margaret Adaeze");
  await press(page, "Emergency");
  await shows(page, "Warfarin 3 mg tablets");
  assert.equal(await page.getByRole("button", { name: "Copy" }).count(), 0);
  await page.goBack();
  await page.goBack();
  await shows(page, "1 person matches");
});

test("an auditor asks who looked, and an operator what changed", async () => {
  const page = await open(ADMIN);
  await inspect(page, "admin");
  await follow(page, "Audit log");
  await page.getByLabel("NHS number").fill("999 500 0008");
  await page.getByLabel("Reason").fill("complaint 17");
  await page.getByLabel("Auditor’s token").fill(await tokenOf("app:auditor"));
  await press(page, "Show accesses");
  await shows(page, "the person agreed to the summary being viewed");
  await inspect(page, "audit");
  await follow(page, "Versions");
  await page.getByLabel("NHS number").fill("9995000008");
  await press(page, "Show versions");
  await shows(page, "m.okafor@example.com", "ins");
  await inspect(page, "versions");
  await follow(page, "Validation");
  await shows(page, "Every rule has its default effect");
  await inspect(page, "validation");
});

test("an operator finds a slow request by its ID, with a bar for each wait", async () => {
  const id = randomUUID(), url = `${CLIENTS}${patients}/9995000016`;
  const version = (await call(url, undefined, { method: "GET" })).headers.get("ETag");
  await call(url, [{ op: "replace", path: "/gender", value: "unknown" }],
    { method: "PATCH", "If-Match": version, "Content-Type": "application/json-patch+json", "X-Request-ID": id });
  const page = await open(ADMIN + "/console/");
  await follow(page, "Slow requests");
  await shows(page, "demographics/ReadPatient");
  assert.doesNotMatch(await page.content(), /9995000\d{3}|okafor/i);
  await inspect(page, "slow-requests");
  const search = async (text, result) => {
    await page.getByLabel("Request ID").fill(text);
    await press(page, "Find");
    await shows(page, result);
  };
  await search(` ${id.toUpperCase()} `, /^1 request$/);
  await shows(page, "replication", ".waits");
  await page.waitForLoadState();
  const shares = await page.locator(".waits rect").evaluateAll((bars) =>
    bars.map((bar) => bar.getBoundingClientRect().width / bar.parentNode.getBoundingClientRect().width));
  assert.equal(shares.length, await page.locator(".waits dt").count());
  assert.ok(Math.abs(shares.reduce((a, b) => a + b) - 1) < 0.02, `the bars add up to the request: ${shares}`);
  await search(randomUUID(), "None found since");
  await search("9995000016", "must be a UUID");
});

test("the back office merges two duplicates, undoes the merge and reviews what was written meanwhile", async () => {
  const kept = "9995000148", merged = "9995000156";
  const survivorOf = async (number) => (await (await call(`${CLIENTS}${patients}/${number}`, undefined, { method: "GET" })).json()).id;
  const page = await open(CLIENTS);
  await follow(page, "Back office");
  await press(page, "Open a pair of duplicates");
  await page.waitForURL(/\/office\/duplicates\//);
  // A seed waits only a few seconds for each duplicate check, and the page does not refresh itself.
  for (let reloads = 0; reloads < 1000 && await page.getByText("PENNYCOOK, Harriet Jean").count() === 0; reloads++) {
    await page.reload();
  }
  await shows(page, "PENNYCOOK, Harriet Jean");
  await inspect(page, "office-duplicates");
  await follow(page, "Compare 999 500 0148 and 999 500 0156");
  await shows(page, "3 differences");
  assert.deepEqual(await page.locator("mark").allTextContents(),
    ["Pennycook,", "Jean;", "prefix:", "Ms", "Pennycooke,", "01-Feb-2016", "Flat", "1,", "19-Aug-2025", "07700900518;",
      "use:", "mobile"]);
  await inspect(page, "office-pair");

  await follow(page, "Keep 999 500 0148");
  await shows(page, "nothing has changed yet");
  await inspect(page, "office-merge");
  await page.getByLabel("Reason").fill(" ");
  await press(page, "Merge the records");
  await shows(page, "Give a reason");
  assert.equal(await survivorOf(merged), merged);
  await page.getByLabel("Reason").fill("case 41");
  await press(page, "Merge the records");
  await shows(page, "The records were merged");
  await inspect(page, "office-merged");
  assert.equal(await survivorOf(merged), kept);

  await change(kept, { op: "add", path: "/telecom/-", value: { system: "email", use: "home", value: "h.p@example.com" } });
  await follow(page, "Back office");
  await inspect(page, "office");
  await page.getByLabel(/^Merged NHS number/).fill("999 500 0156");
  await press(page, "Preview");
  await shows(page, "PENNYCOOK, Harriet Jean");
  await inspect(page, "office-unmerge");
  await page.getByLabel("Reason").fill("case 42");
  await press(page, "Undo the merge");
  await shows(page, "The merge was undone");
  assert.equal(await survivorOf(merged), merged);

  await follow(page, "Review the records");
  await shows(page, "written during the merge");
  await inspect(page, "office-review");
  for (const box of await page.getByRole("checkbox").all()) await box.check();
  await press(page, "Mark as reviewed");
  await follow(page, "Continue the review");
  await shows(page, "Nothing awaits review");
  await follow(page, "Back office");
  await press(page, "Open a pair of duplicates");
  await shows(page, "Possible duplicates at Y12345");
  assert.equal(await page.locator(".hit", { hasText: "999 500 0156" }).count(), 0, "the two are remembered as two people");
  await shows(page, /\d+ pairs?$/, "h2");
});

test("the back office releases an edited text to a new identity", async () => {
  const number = "9995000059", clinician = { Authorization: "Bearer " + (await tokenOf("user:clinician")) };
  const fhir = { "Content-Type": "application/fhir+json" }, office = await tokenOf("user:backoffice");
  const summary = readFileSync("../../../../api/web/recordview/example/summary.json", "utf8");
  await call(CLIENTS + "/summary-care-record/FHIR/R4/Bundle",
    JSON.parse(summary.replaceAll("9995000008", number).replaceAll("{{today}}", new Date().toISOString().slice(0, 10))), { ...clinician, ...fhir });
  const { parameter } = await (await call(CLIENTS + "/identity/FHIR/R4/Patient/$new-identity", { resourceType: "Parameters", parameter: [
    { name: "patient", valueReference: { reference: "Patient/" + number } }, { name: "cause", valueCode: "adoption" }, { name: "reason", valueString: "case 43" },
    { name: "patient-details", resource: { resourceType: "Patient", name: [{ use: "usual", family: "Thorne", given: ["Jo"] }] } },
  ] }, { Authorization: "Bearer " + office, ...fhir })).json();

  const page = await open(CLIENTS + "/records/sign-in");
  await page.getByLabel("Access token").fill(office);
  await press(page, /^Sign in$/);
  await follow(page, "Start");
  await follow(page, "Back office");
  await page.getByLabel("Unmerged or new NHS number").fill(parameter.find(({ name }) => name === "new-patient-identifier").valueIdentifier.value);
  await page.getByLabel("Reason").fill("case 43");
  await press(page, "Open the list");
  await shows(page, "withheld from the new identity");
  await inspect(page, "office-withheld");
  const form = page.locator("form", { hasText: "Penicillin" }).first();
  await form.getByLabel("Release the text below").check();
  await form.getByLabel("Edited text").fill("Penicillin");
  await press(form, "Record the decision");
  await shows(page, "Your decision was recorded");
});

test("a sign-out clears every tab", async () => {
  const page = await open(CLIENTS);
  await press(page, "open a full record");
  await follow(page, "Open the result");
  await shows(page, "1 flagged value");
  const list = await page.context().newPage(), third = await page.context().newPage();
  await find(list, "okafor");
  await shows(list, "people match");
  await third.goto(CLIENTS);
  await press(third, "Sign out");
  for (const tab of [page, list]) await sees(tab, "signed-out", "This link is no longer valid");
});

test("a long list of allergies is complete in the banner, readable, and covers no heading", async () => {
  const number = "9995000040", substances = ["Penicillin", "Ibuprofen", "Codeine", "Latex", "Peanut", "Wasp venom"];
  const rows = substances.map((s) => `<tr><td>${s}</td><td>Rash</td></tr>`).join("");
  const summary = summaryOf(number, {
    Risks: "<p>Reacted badly to plasters</p>", Allergies: `<table><tr><th>Causative agent</th><th>Description</th></tr>${rows}</table>`,
  });
  await call(CLIENTS + "/summary-care-record/FHIR/R4/Bundle", summary, { Authorization: "Bearer " + (await tokenOf("user:clinician")), "Content-Type": "application/fhir+json" });
  const page = await open(CLIENTS);
  await find(page, number);
  await press(page, "They agree");
  await shows(page, "may mention allergies", ".allergic");
  assert.deepEqual(await page.locator(".allergic li").allTextContents(), substances.map((s) => `${s} (Rash)`));
  await inspect(page, "person-allergies");
  await page.setViewportSize({ width: 320, height: 600 });
  await shows(page, "Allergies: 6, listed at the top", ".slip");
  await follow(page, "Prescriptions");
  const slip = await page.locator(".slip p").boundingBox(), heading = await page.locator("#prescriptions h2").boundingBox();
  assert.ok(slip.height < 600 / 4 && heading.y >= slip.y + slip.height, `the banner is ${slip.height} high, and the heading at ${heading.y}`);
});

test("the full record shows a dose, and each jump link reveals a panel with data", async () => {
  const page = await open(CLIENTS);
  await press(page, "open a full record");
  await shows(page, "One tablet twice a day for 10 days", "#prescriptions");
  await shows(page, "20 tablet", "#prescriptions");
  await page.waitForLoadState();
  assert.deepEqual(await page.locator("main :is(.none, .deceased)").allTextContents(), []);
  for (const width of [1366, 320]) {
    await page.setViewportSize({ width, height: 850 });
    for (const id of await page.locator(".panel").evaluateAll((panels) => panels.map(({ id }) => id))) {
      await page.locator(`.jump a[href="#${id}"]`).click();
      const heading = await page.locator(`#${id}:target h2`).boundingBox(), banner = await page.locator(".slip p").boundingBox();
      assert.ok(heading.y >= banner.y + banner.height && heading.y < 850, `${id} is out of view at a width of ${width}`);
    }
  }
});

test("the console follows the loss and return of a node under load", async (t) => {
  let loading = true;
  const second = new URL(CLIENTS); // n2, whose traffic the console of n1 must show
  second.port++;
  const load = (async () => {
    for (let i = 0; loading; i++) {
      await call(`${second.origin}${patients}${i % 5 ? "/9995000016" : "?family=Okafor&birthdate=eq1962-03-14"}`, undefined, { method: "GET" }).catch(() => {});
      if (i % 20 === 0) await change("9995000016", { op: "replace", path: "/gender", value: i % 40 ? "female" : "unknown" }).catch(() => {});
      await new Promise((paced) => setTimeout(paced, 20));
    }
  })();
  t.after(() => ((loading = false), load));
  const page = await open(ADMIN + "/console/");
  await shows(page, "Healthy", "h1");
  await shows(page, "demographics/PatchPatient");
  const centre = (name) => `[aria-labelledby=centres] tr:has-text("${name}")`;
  await shows(page, /\d/, `${centre("dc2")}:has(path.read) [data-is="Read p99"]`);
  await inspect(page, "console");
  await call(CLIENTS + "/sandbox/v1/fault", { node: "n3", kind: "stop" });
  await shows(page, "vertebra cluster remove n3");
  await shows(page, "Do not stop another node", "h1");
  await shows(page, "not known", centre("dc3"));
  await shows(page, /\d %/, centre("dc2"));
  await inspect(page, "console-lost");
  await call(CLIENTS + "/sandbox/v1/fault", { node: "n3", kind: "start" });
  await shows(page, "Healthy", "h1");
  await inspect(page, "console-back");
});

test("a leader is transferred, a node drained and added, a shard split and merged, and a replica moved, each after its dry run", async () => {
  const status = async () => (await fetch(ADMIN + "/cluster/v1/status")).json();
  // The last test restarted n3. A transfer can be rejected until that node has caught up and leads its shards again.
  const page = await open(ADMIN + "/console/");
  const isLedAsPlanned = ({ leader, preferred }) => leader === preferred;
  while (!isLedAsPlanned((await status()).shards[1])) await page.waitForResponse(/console/);
  await page.goto(ADMIN + "/console/change");
  await inspect(page, "change");
  const dryRun = async (form, choices) => {
    await page.goto(ADMIN + "/console/change");
    for (const [name, value] of Object.entries(choices)) await page.getByRole("form", { name: form }).locator(`[name=${name}]`).selectOption(value);
    await press(page.getByRole("form", { name: form }), "Dry run");
  };
  const { leader, replicas } = (await status()).shards[1];
  const follower = replicas.find(({ node }) => node !== leader).node;
  await dryRun("Transfer leadership", { shard: "1", to: follower });
  await confirm(page, "1");
  assert.equal((await status()).shards[1].preferred, follower);

  await follow(page, /^n4$/);
  await shows(page, "Safe to stop now");
  await inspect(page, "node");
  await follow(page, "Show what a drain would do");
  await shows(page, "vertebra cluster drain n4");
  await inspect(page, "dry-run");
  await confirm(page, "n4");
  await shows(page, "is drained: it may be removed");
  await shows(page, "0 moves under way");
  await sees(page, "console-drained", "Drain n4", "It is complete. You can stop it", "vertebra cluster remove n4");
  const drained = page.url();
  await page.goto(ADMIN + "/console/nodes/n4");
  await sees(page, "node-drained", "n4 in dc4 is drained");

  await dryRun("Move a replica", { shard: "1", from: "n1", to: "n4" });
  await shows(page, "This would be rejected");
  await dryRun("Add a node", { node: "n4" });
  await confirm(page, "n4");
  await shows(page, "serving", "tr:has-text('dc4')");
  await page.goto(drained);
  await shows(page, "has since been reversed");
  await dryRun("Split a shard", { shard: "2" });
  await shows(page, "A split cannot be cancelled");
  await confirm(page, "2");
  await shows(page, "6 shards");
  while (!(await status()).settled) await page.waitForResponse(/console/);
  await dryRun("Merge two shards", { shard: "2", with: "5" });
  await shows(page, "A merge cannot be cancelled");
  await confirm(page, "2");
  await shows(page, "5 shards");
  while (!(await status()).settled) await page.waitForResponse(/console/);

  const held = (await status()).shards[1].replicas.map(({ node }) => node);
  const free = ["n1", "n2", "n3", "n4"].find((node) => !held.includes(node));
  await dryRun("Move a replica", { shard: "1", from: held[2], to: free });
  await confirm(page, "1");
});

test("a dead letter is sent again", async (t) => {
  let taking = false;
  const hook = createServer((_, answer) => {
    answer.writeHead(taking ? 200 : 503).end();
    if (taking) hook.emit("taken");
  }).listen(0, "127.0.0.1");
  t.after(() => hook.close());
  await once(hook, "listening");
  const type = "gpreg-change-gp-req-1";
  await call(ADMIN + "/admin/v1/events/webhook", { criteria: `eventType=${type}`, url: `http://127.0.0.1:${hook.address().port}` });
  await call(CLIENTS + "/multicast-notification-service/events", { id: "1", source: "urn:x", specversion: "1.0", type, time: "2026-12-22T10:00:00Z" },
    { Authorization: "Bearer " + (await tokenOf("app:publisher")), "X-Correlation-ID": randomUUID(), "Content-Type": "application/cloudevents+json" });
  // The back office's notices to a practice without a mailbox are dead letters too.
  const ofHook = async () => (await (await fetch(ADMIN + "/admin/v1/events/dead-letters")).json()).letters?.find(({ to }) => !to.startsWith("mailbox/"));
  while (!(await ofHook())) await call(CLIENTS + "/sandbox/v1/clock", { advance: "PT1H" });

  const page = await open(ADMIN + "/console/dead-letters");
  const letter = page.locator("li", { hasText: (await ofHook()).id });
  await letter.getByText("Send again").click();
  await inspect(page, "dead-letters");
  taking = true;
  const taken = once(hook, "taken");
  await letter.getByRole("button", { name: "Send it again now" }).dblclick({ delay: 30 });
  await shows(page, "The delivery is on its way again");
  assert.equal(await letter.count(), 0);
  await call(CLIENTS + "/sandbox/v1/clock", { advance: "PT1M" });
  await taken;
});

test("the console withdraws its verdict while its node does not respond", async () => {
  const page = await open(ADMIN + "/console/");
  await page.route("**/console/", (route) => route.abort("timedout"));
  await shows(page, "Status unknown", "h1");
  assert.match(await page.title(), /^Status unknown/);
  await page.unrouteAll();
  await shows(page, "All shards accept writes");
  assert.doesNotMatch((await page.title()) + (await page.locator("h1").textContent()), /unknown/);
});

test("a page of another origin uses the services, but not the sandbox's routes or the admin port", async (t) => {
  const site = createServer((_, response) => response.end("another site")).listen(0, "127.0.0.1");
  t.after(() => site.close());
  await once(site, "listening");
  await call(CLIENTS + "/sandbox/v1/seed", { restore: true });
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${site.address().port}`);
  const get = (url, options) => page.evaluate(async ([url, options]) => {
    const response = await fetch(url, options);
    return { status: response.status, headers: Object.fromEntries(response.headers), text: await response.text() };
  }, [new URL(url, CLIENTS).href, options]);

  const codes = [];
  for (let next = "/ORD/2-0-0/organisations?Status=Active&Limit=1"; next; ) {
    const { headers, text } = await get(next);
    codes.push(...JSON.parse(text).Organisations.map(({ OrgId }) => OrgId));
    next = headers["next-page"];
  }
  assert.deepEqual(codes.sort(), ["A83008", "RR8", "VNE51", "Y12345"]);

  const bulk = { headers: { Authorization: "Bearer " + (await tokenOf("app:bulk")), Prefer: "respond-async" } };
  const job = (await get("/bulk-data/FHIR/R4/Patient/$export?_type=Patient", bulk)).headers["content-location"];
  let progress;
  do progress = await get(job, bulk);
  while (progress.status === 202);
  assert.match((await get(JSON.parse(progress.text).output[0].url, bulk)).text, /"resourceType":"Patient"/);
  for (const path of ["/openapi.json", "/openapi3.json"]) assert.equal((await get(path, bulk)).status, 200);

  for (const closed of ["/sandbox/v1/patients", ADMIN + "/metrics", ADMIN + "/cluster/v1/status"]) {
    await assert.rejects(get(closed), /Failed to fetch/);
  }
  await assert.rejects(get("/sandbox/v1/token", { method: "POST", body: '{"persona":"app"}' }), /Failed to fetch/);
  await get("/sandbox/v1/fault", { method: "POST", mode: "no-cors", body: '{"kind":"unavailable"}' });
  assert.equal((await get(job, bulk)).status, 200, "a request whose response the page cannot read has no effect");
  await call(CLIENTS + "/sandbox/v1/fault", { kind: "unavailable" });
  assert.equal((await get(job, bulk)).status, 503);
});
