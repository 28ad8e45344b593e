// Checks a patient's record and certificates with independent libraries. TestRecordsWithNpmLibraries runs it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inflateRawSync } from 'node:zlib';
import { indexStructureDefinitionBundle, validateResource } from '@medplum/core';
import { readJson } from '@medplum/definitions';
import { calculateJwkThumbprint, compactVerify, createLocalJWKSet } from 'jose';

const { SERVICE, PATIENT, TOKEN } = process.env;

indexStructureDefinitionBundle(readJson('fhir/r4/profiles-types.json'));
indexStructureDefinitionBundle(readJson('fhir/r4/profiles-resources.json'));

async function invoke(operation, parameter) {
  const response = await fetch(`${SERVICE}/Patient/${PATIENT}/${operation}`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${TOKEN}`, 'Content-Type': 'application/fhir+json' },
    body: JSON.stringify({ resourceType: 'Parameters', parameter }),
  });
  assert.equal(response.status, 200);
  return response.json();
}

// validateBundle throws if the bundle or one of its resources is invalid.
function validateBundle(bundle) {
  for (const resource of [bundle, ...bundle.entry.map((entry) => entry.resource)]) validateResource(resource);
}

for (const operation of ['$everything', '$summary']) {
  test(`${operation} is valid FHIR R4`, async (t) => {
    const bundle = await invoke(operation);
    t.diagnostic(bundle.entry.map((entry) => entry.resource.resourceType).join(' '));
    validateBundle(bundle);
    validateBundle(await invoke(operation, [{ name: '_at', valueInstant: bundle.timestamp }]));
    delete bundle.entry.find((entry) => entry.resource.resourceType === 'Immunization').resource.status;
    assert.throws(() => validateBundle(bundle), /status/);
  });
}

test('a certificate verifies against the published keys', async () => {
  const issued = await invoke('$health-cards-issue', [{ name: 'credentialType', valueUri: 'Immunization' }]);
  const card = issued.parameter[0].valueString;
  const published = await (await fetch(`${SERVICE}/.well-known/jwks.json`)).json();
  const keys = createLocalJWKSet(published);
  const { payload, protectedHeader } = await compactVerify(card, keys);
  assert.deepEqual(protectedHeader, { alg: 'ES256', zip: 'DEF', kid: await calculateJwkThumbprint(published.keys[0]) });
  validateBundle(JSON.parse(inflateRawSync(payload)).vc.credentialSubject.fhirBundle);
  await assert.rejects(compactVerify(card.replace('.', '.AAAA'), keys), /signature verification failed/);
});
