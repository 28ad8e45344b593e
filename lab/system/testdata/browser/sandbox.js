// What the scripts that use a sandbox of one node share: records to send, and ways into the pages.
import { CLIENTS, as, call, example, find, get, open, patients, press, summaryOf } from "./browser.js";

export const table = (...rows) =>
  `<table>${rows.map((cells, i) => `<tr>${cells.map((cell) => (i ? `<td>${cell}</td>` : `<th>${cell}</th>`)).join("")}</tr>`).join("")}</table>`;
export const upload = async (number, sections, persona = "user:clinician") =>
  call(CLIENTS + "/summary-care-record/FHIR/R4/Bundle", summaryOf(number, sections), await as(persona));
export const extension = (name, content) => ({ url: "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-" + name, ...content });
export const coded = (system, code, display) => ({ coding: [{ system: "https://fhir.hl7.org.uk/CodeSystem/UKCore-" + system, code, display }] });
export const interpreter = extension("NHSCommunication", { extension: [
  { url: "language", valueCodeableConcept: coded("HumanLanguage", "fr", "French") }, { url: "interpreterRequired", valueBoolean: true },
] });
export const braille = extension("ContactPreference", { extension: [
  { url: "PreferredWrittenCommunicationFormat", valueCodeableConcept: coded("PreferredWrittenCommunicationFormat", "12", "Braille") },
] });

export async function identity(operation, references, ...more) {
  const named = Object.entries(references).map(([name, number]) => ({ name, valueReference: { reference: "Patient/" + number } }));
  const parameter = [...named, ...more, { name: "reason", valueString: "case 7" }];
  await call(`${CLIENTS}/identity/FHIR/R4/Patient/$${operation}`, { resourceType: "Parameters", parameter }, await as("user:backoffice"));
}
export const merge = (source, target) => identity("merge", { "source-patient": source, "target-patient": target });
export const survivorOf = async (number) => (await get(`${CLIENTS}${patients}/${number}`)).id;

// sendResult sends a laboratory's document, with a report for each set of elements.
export async function sendResult(number, identifier, ...reports) {
  const document = example("result", number), { resource } = document.entry.find(({ fullUrl }) => fullUrl === "report");
  document.identifier.value = identifier;
  document.entry = document.entry.filter(({ fullUrl }) => fullUrl !== "report")
    .concat(reports.map((elements, i) => ({ fullUrl: "report" + i, resource: { ...resource, ...elements } })));
  await call(CLIENTS + "/pathology-laboratory-reporting/FHIR/R4/Bundle", document, await as("app:lab"));
}

export async function openRecord(number) {
  const page = await open(CLIENTS);
  await find(page, number);
  return page;
}

export async function openOffice() {
  const page = await open(CLIENTS + "/records/office/");
  await press(page, "Open a pair of duplicates");
  await page.waitForURL(/duplicates/);
  return page;
}
