// Uses the console of a production node over TLS. TestOperatorInABrowser starts a node with patients and a slow copy rate, and a
// second that waits to be added, and runs this file.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ADMIN, confirm, follow, inspect, open, sees, shows, textOf, until } from "./browser.js";

const { CERTS } = process.env;
// The test's own CA has signed the node's certificate.
const holding = (name) => ({
  ignoreHTTPSErrors: true, clientCertificates: [{ origin: ADMIN, certPath: `${CERTS}/${name}.pem`, keyPath: `${CERTS}/${name}.key` }],
});

test("the console does not open without an operator's certificate", async () => {
  for (const options of [{ ignoreHTTPSErrors: true }, holding("gateway")]) {
    const shown = await open(ADMIN + "/console/", options).then((page) => page.content(), (error) => error.message);
    assert.doesNotMatch(shown, /Shard placement/);
  }
});

test("an operator adds a node, and follows the copy to its end", async () => {
  const page = await open(ADMIN + "/console/", holding("operator"));
  page.setDefaultTimeout(180_000); // for the whole copy
  await shows(page, "You are operator", "footer");
  await follow(page, /^n2$/);
  await follow(page, "Show what adding it would do");
  await sees(page, "operator-dry-run", /vertebra cluster add n2 --wait --admin \S+ --certs CERTS/, "Planned moves");
  await confirm(page, "n2");
  await shows(page, "It is not complete yet");
  await until("a part of the copies is done", async () => {
    await page.reload();
    const text = await textOf(page);
    assert.doesNotMatch(text, /It is complete/, "the copies ended without showing any progress");
    return /Copies:.* [1-9]\d?% done/.test(text);
  });
  await inspect(page, "operator-copy");
  await sees(page, "operator-added", "Add n2", "It is complete");
  assert.doesNotMatch(await textOf(page), /Copies:/);
});
