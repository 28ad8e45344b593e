// Checks what the console says about an operator's changes, and about all nodes. TestConsoleInABrowser starts a sandbox of
// three nodes, in which every request counts as slow, and runs this file.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { ADMIN, CLIENTS, as, call, confirm, example, follow, get, inspect, newPatient, open, patients, press, sees, shows, textOf, until } from "./browser.js";

const status = () => get(ADMIN + "/cluster/v1/status");
const settled = () => until("the cluster has settled", async () => { const s = await status(); return s.settled && s.healthy && s; });
const fault = (node, kind) => call(CLIENTS + "/sandbox/v1/fault", { node, kind });
const dryRun = (query) => open(`${ADMIN}/console/change?${new URLSearchParams(query)}`);
const second = new URL(CLIENTS);
second.port++;

// slowly delays each request of a page, so that the second click of a double click comes before the first response.
async function slowly(page) {
  const network = await page.context().newCDPSession(page);
  await network.send("Network.enable");
  await network.send("Network.emulateNetworkConditions", { offline: false, latency: 150, downloadThroughput: -1, uploadThroughput: -1 });
}

test("the slow requests of all nodes have pages", async () => {
  const number = await newPatient(), missing = new Set();
  for (let i = 0; i < 72; i++) {
    const id = randomUUID();
    await get(`${i % 2 ? CLIENTS : second.origin}${patients}/${number}`, { "X-Request-ID": id });
    missing.add(id);
  }
  const page = await open(ADMIN + "/console/slow-requests");
  const tickOff = async () => (await page.locator("li p code").allTextContents()).forEach((id) => missing.delete(id));
  await sees(page, "slow-first", "The latest 50 requests", "Older requests");
  await tickOff();
  await follow(page, "Older requests");
  await sees(page, "slow-older", /\d+ older requests/, "The latest requests");
  await tickOff();
  assert.deepEqual([...missing], []);
});

test("the validation page adds up the invalid writes of all nodes", async () => {
  const implant = { ...example("implant", await newPatient()), meta: { profile: [" https://example.org/untidy "] } };
  const headers = await as("app:implants"), page = await open(ADMIN + "/console/validation");
  const send = (origin) => assert.rejects(call(origin + "/implant-registry/FHIR/R4/DeviceUseStatement", implant, headers), / 400 /);
  const rejected = async () => (await page.reload()) && page.locator('tr:has-text("meta.profile") [data-is=Rejected]').first().textContent();
  await send(second.origin);
  assert.equal(await rejected(), "1");
  await send(CLIENTS);
  assert.equal(await rejected(), "2");
  await sees(page, "validation-all", "At all nodes", "implants");
  await page.goto(ADMIN + "/console/");
  await sees(page, "validation-caption", "a national rule that is not enforced");
});

test("dead letters name their event types, and a double click resends those of one recipient once", async () => {
  const signals = CLIENTS + "/multicast-notification-service", type = "gpreg-change-gp-req-1", other = "pds-change-of-gp-1";
  const publisher = { ...(await as("app:publisher")), "Content-Type": "application/cloudevents+json" };
  for (const [eventType, mailbox, count] of [[type, "MISSING1", 2], [other, "MISSING2", 60]]) {
    const channel = { type: "message", endpoint: `mesh://${mailbox}?workflow_id=CHANGES`, payload: "application/json" };
    const subscription = { resourceType: "Subscription", status: "requested", reason: "A test", criteria: `eventType=${eventType}`, channel };
    await call(signals + "/subscriptions", subscription, await as("app:mns"));
    for (let i = 0; i < count; i++) {
      const signal = { id: mailbox + i, source: "urn:x", specversion: "1.0", type: eventType, time: "2026-12-22T10:00:00Z" };
      await call(signals + "/events", signal, { ...publisher, "X-Correlation-ID": randomUUID() });
    }
  }
  const letters = async () => (await get(ADMIN + "/admin/v1/events/dead-letters")).letters ?? [];
  await until("every signal is a dead letter", async () => (await letters()).length === 62);

  const page = await open(ADMIN + "/console/dead-letters");
  await sees(page, "letters-first", "50 dead letters on this page", other, "Workflow: CHANGES", /Resend these \d\d/);
  await follow(page, "Next page");
  await sees(page, "letters-second", "12 dead letters on this page");
  for (const { id, to } of await letters()) {
    if (to.endsWith("MISSING2")) await call(ADMIN + "/admin/v1/events/discard", { id });
  }
  await follow(page, "First page");
  await sees(page, "letters-signals", "2 dead letters", type);
  await slowly(page);
  await page.getByRole("button", { name: "Resend these 2" }).dblclick({ delay: 100 });
  await sees(page, "letters-resent", "2 letters failed again", "No such mailbox.");
  assert.doesNotMatch(await textOf(page), /on their way|cluster:/);

  // A colleague discards the first, and the other fails again an hour later.
  const firstTried = (await page.getByText("First tried").last().textContent()).trim();
  await page.goto(ADMIN + "/console/dead-letters");
  await call(CLIENTS + "/sandbox/v1/clock", { advance: "PT1H" });
  await call(ADMIN + "/admin/v1/events/discard", { id: await page.locator("input[name=id]").first().inputValue() });
  await press(page, "Resend these 2");
  await sees(page, "letters-again", "1 letter had already been resent or discarded", "1 letter failed again", firstTried);
});

test("a double click splits once, and the page names the change and its end", async () => {
  const before = (await settled()).shards.length, page = await dryRun({ verb: "split", shard: 1 });
  await slowly(page);
  await confirm(page, "1");
  await sees(page, "split-once", "Split shard 1", "It is complete");
  assert.equal((await settled()).shards.length, before + 1);
});

test("a confirmation changes nothing once its dry run is outdated", async () => {
  const before = (await settled()).shards.length, page = await dryRun({ verb: "split", shard: 2 });
  await confirm(await dryRun({ verb: "split", shard: 2 }), "2");
  await until("the shard is split", async () => (await settled()).shards.length > before);
  await assert.rejects(confirm(page, "2"));
  await sees(page, "split-outdated", "Nothing was changed");
  assert.equal((await settled()).shards.length, before + 1);
});

test("removing the replica of a leader is no outage", async () => {
  const { id, leader } = (await settled()).shards[1], page = await dryRun({ verb: "move", shard: id, from: leader });
  await confirm(page, String(id));
  await until("the move is complete", async () => {
    await page.reload();
    const text = await page.locator("main").textContent(); // with the command's output
    assert.doesNotMatch(text, /outage|Bring back/i);
    return /It is complete|has since been reversed/.test(text);
  });
  await settled(); // with the replica back on the only node that can take it
  await sees(page, "leader-removed", "has since been reversed");
});

test("the dry run of a transfer to a draining node is rejected", async () => {
  await settled();
  await call(ADMIN + "/cluster/v1/nodes/n3/drain", {});
  await sees(await dryRun({ verb: "transfer", shard: 2, to: "n3" }), "transfer-draining", "This would be rejected", /draining/);
  await call(ADMIN + "/cluster/v1/nodes/n3/add", {});
});

test("an open command follows the cluster, and the focus stays with its node", async () => {
  await settled();
  const page = await open(ADMIN + "/console/");
  const link = page.locator("[aria-labelledby=nodes]").getByRole("link", { name: "n1", exact: true });
  await page.locator("[data-health] summary").click();
  await link.focus();
  await fault("n3", "isolate");
  await sees(page, "command-lost", /n3.* lost/);
  await shows(page, /n3.* lost/, "[data-health] details");
  assert.equal(await page.locator("[aria-labelledby=nodes] tbody a").first().textContent(), "n3", "the rows have another order");
  assert.equal(await page.locator(":focus").textContent(), "n1");

  await sees(await dryRun({ verb: "transfer", shard: 2, to: "n3" }), "transfer-lost", "This would be rejected");
  const validation = await open(ADMIN + "/console/validation");
  await sees(validation, "validation-partial", "Not counted, because unreachable: n3");

  await page.setViewportSize({ width: 320, height: 850 });
  await fault("n3", "heal");
  await shows(page, "Healthy", "h1");
  assert.doesNotMatch(await textOf(page, ".output"), /n3.* lost/);
  assert.equal(await page.locator(":focus").textContent(), "n1");
  await sees(page, "command-healed", /: healthy/);
});

test("the dry run of a move that will be held says so, and the move can be cancelled", async () => {
  await settled();
  await fault("n3", "stop");
  await until("n3 is lost, and every shard has a leader", async () => {
    const { nodes, shards } = await status();
    return nodes.some(({ state }) => state === "lost") && shards.every(({ leader }) => leader && leader !== "n3");
  });
  const page = await dryRun({ verb: "move", shard: 1, from: "n2" });
  await sees(page, "held-dry-run", "It would not finish now", "wait for n3");
  assert.doesNotMatch(await textOf(page), /keeps serving/);
  await confirm(page, "1");
  await sees(page, "held", /is held/i, "vertebra cluster cancel 1");
  await follow(page, "Show what cancelling it would do");
  await sees(page, "held-cancel", /given up: n2 removes its replica/);
  await page.getByLabel("To confirm, type").fill("1");
  await press(page, "Cancel the move");
  await sees(page, "held-cancelled", "Cancel the move of shard 1", "It is complete");
  assert.deepEqual((await status()).moves, []);
  await fault("n3", "start");
});

test("a console whose node stops offers the others", async () => {
  await settled();
  const page = await open(ADMIN + "/console/");
  await shows(page, "n2", "footer");
  await page.route("**/console/", (route) => route.abort("connectionrefused"));
  await sees(page, "others", "Status unknown");
  await inspect(page, "others");
  const url = await page.locator("#stale").getByRole("link", { name: "n2" }).getAttribute("href");
  assert.match(await (await fetch(url)).text(), /As n2 sees it/);
});

test("without a majority, the last node says that its shards have stopped, and a dry run fails", async () => {
  await settled();
  await fault("n2", "stop");
  await fault("n3", "stop");
  const page = await open(ADMIN + "/console/nodes/n1");
  await sees(page, "node-stopped", /of its shards have stopped/);
  assert.doesNotMatch(await textOf(page), /would stop|is serving/);
  await inspect(page, "node-stopped");
  // A dry run contacts no other node, so it learns of the outage a few seconds after the status does.
  const split = await dryRun({ verb: "split", shard: 1 });
  await until("the dry run fails", async () => (await split.reload()) && /would be rejected/.test(await textOf(split)));
  await sees(split, "split-outage", "This would be rejected");
  const letters = await open(ADMIN + "/console/dead-letters");
  await sees(letters, "letters-outage", "Could not be read just now");
  assert.doesNotMatch(await textOf(letters), /X-Request-ID/);
});
