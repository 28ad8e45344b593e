// Uses the back office while a shard is down. TestBackOfficeOutageInABrowser starts a sandbox of five nodes, and runs this file.
// SLOTS maps some NHS numbers to their slots.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import {
  ADMIN, CLIENTS, as, call, decide, follow, get, inspect, newPatient, open, patients, press, sees, shows, startInOffice, textOf, until,
} from "./browser.js";

const slots = JSON.parse(process.env.SLOTS);
const status = () => get(ADMIN + "/cluster/v1/status");

// findOutage returns two nodes without which one data shard stops, while the control group and another shard go on.
function findOutage([control, ...shards]) {
  for (const nodes of [["n2", "n3"], ["n2", "n4"], ["n2", "n5"], ["n3", "n4"], ["n3", "n5"], ["n4", "n5"]]) {
    const stops = ({ replicas }) => {
      const voters = replicas.filter(({ role }) => role === "voter");
      return 2 * voters.filter(({ node }) => !nodes.includes(node)).length <= voters.length;
    };
    const down = shards.find(stops), up = shards.find((shard) => !stops(shard));
    if (down && up && !stops(control)) return { nodes, down, up };
  }
  assert.fail("no two nodes stop a shard by itself: " + JSON.stringify([control, shards]));
}

const settled = () => until("the cluster has settled", async () => { const s = await status(); return s.settled && s.healthy && s; });
const { shards } = await settled();
const { nodes, down, up } = findOutage(shards);
const numbersIn = ({ low, high }) => Object.keys(slots).filter((id) => low <= slots[id] && slots[id] <= high);
const fault = (kind, delay) => Promise.all(nodes.map((node) => call(CLIENTS + "/sandbox/v1/fault", { node, kind, delay })));

async function stopShard(kind) {
  await fault(kind);
  await until("the other shards have leaders", async () => {
    const leaders = (await status()).shards.filter(({ id }) => id === 0 || id === up.id).map(({ leader }) => leader);
    return leaders.every((leader) => leader && !nodes.includes(leader));
  });
}

// previewMerge opens the preview of a merge of the ith patient of the shard that will stop. isMerged checks its result.
async function previewMerge(i) {
  const source = await newPatient({ id: numbersIn(down)[i] }), target = await newPatient({ id: numbersIn(up)[i] });
  const page = await open(CLIENTS + "/records/office/");
  await press(page, "Open a pair of duplicates");
  await page.waitForURL(/duplicates/);
  await startInOffice(page, "Compare records", source, target);
  await page.getByRole("link", { name: "Keep" }).last().click();
  await shows(page, "nothing has changed yet");
  return { page, isMerged: async () => (await get(`${CLIENTS}${patients}/${source}`)).id === target };
}

// An operation is stored in a shard that depends on its request ID. Only one that is stored can be in progress, so
// findRequestID returns an ID whose shard is up. Its invalid request is rejected only after that shard has been read.
async function findRequestID() {
  const headers = await as("user:backoffice"), valueReference = { reference: "Patient/" + numbersIn(up)[0] };
  const body = JSON.stringify({ resourceType: "Parameters", parameter: [
    { name: "source-patient", valueReference }, { name: "target-patient", valueReference }, { name: "reason", valueString: "case 7" },
  ] });
  return until("a request ID has a shard that is up", async () => {
    const id = randomUUID();
    const answer = await fetch(CLIENTS + "/identity/FHIR/R4/Patient/$merge", { method: "POST", body, headers: { ...headers, "X-Request-ID": id } });
    return answer.status === 422 && id;
  });
}

// To be in progress, a merge must have begun before its shard fails. Slow disks hold it up, unless they let it finish or
// keep it from reading its patients. beginMerge therefore tries several delays, each with its own patients and request ID.
const delays = ["PT1.5S", "PT2S", "PT1S", "PT3S", "PT1.5S", "PT2S"];

async function beginMerge(ids) {
  for (const [i, delay] of delays.entries()) {
    const merge = await previewMerge(i + 1), { page } = merge;
    await page.locator("[name=request]").evaluate((field, id) => (field.value = id), ids[i]);
    await fault("slow-disk", delay);
    await decide(page, "Merge the records");
    await shows(page, /is in progress|may or may not|were merged|could not be read/);
    console.log(`${delay}: ${await textOf(page, "h1")}`);
    if (/in progress/.test(await textOf(page, "h1"))) return merge;
    await fault("heal");
    await settled();
  }
  assert.fail("no merge was held up");
}

test("a merge's outcome is unknown or in progress while a shard is down, and known when that is back", async () => {
  const unknown = await previewMerge(0);
  const sendAgain = (page) => Promise.all([page.waitForEvent("load"), press(page, "Send it again")]);
  await stopShard("stop");
  await decide(unknown.page, "Merge the records");
  await shows(unknown.page, "The change may or may not have been made");
  await inspect(unknown.page, "office-unknown");
  assert.doesNotMatch(await textOf(unknown.page), /X-Request-ID/);
  await sendAgain(unknown.page);
  await shows(unknown.page, "The change may or may not have been made");
  const ids = await Promise.all(delays.map(findRequestID));
  await fault("start");
  await settled();
  await sendAgain(unknown.page);
  await awaitMerge(unknown);

  const running = await beginMerge(ids);
  await stopShard("isolate");
  await follow(running.page, "Check again");
  await sees(running.page, "office-in-progress", "The change is in progress", "Do not send it again");
  await inspect(running.page, "office-in-progress");
  await fault("heal");
  await awaitMerge(running);
});

async function awaitMerge({ page, isMerged }) {
  await until("the merge is complete", async () => (await page.reload()) && /were merged/.test(await textOf(page, "h1")));
  await sees(page, "office-after-outage", "The records were merged");
  assert.ok(await isMerged());
}
