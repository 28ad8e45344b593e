// Uses demographics and pointers through a general FHIR library, to which it adds only headers. TestFHIRClientFromNpm
// runs it.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { CapabilityTool, Client } from 'fhir-kit-client';

const { SERVER, PATIENT, TOKEN } = process.env;
const NHS_NUMBER = 'https://fhir.nhs.uk/Id/nhs-number';
const ODS_CODE = 'A83008';
const TWINS = ['9995000016', '9995000024'];
const RESTRICTED = '9995000032';

function connect(prefix) {
  const customHeaders = { 'NHSD-End-User-Organisation-ODS': ODS_CODE };
  return new Client({ baseUrl: `${SERVER}${prefix}/FHIR/R4`, bearerToken: TOKEN, customHeaders });
}

const patients = connect('/personal-demographics');
const producer = connect('/record-locator/producer');
const consumer = connect('/record-locator/consumer');

// Each request needs an ID of its own, or the server takes it for a retry.
const withHeaders = (more) => ({ headers: { 'X-Request-ID': randomUUID(), ...more } });
const responseOf = (result) => Client.httpFor(result).response;
const idsIn = (bundle) => (bundle.entry ?? []).map((entry) => entry.resource.id);

test('the CapabilityStatements announce what the other tests use', async () => {
  const demographics = new CapabilityTool(await patients.capabilityStatement());
  assert.ok(demographics.resourceSearch('Patient', 'identifier'));
  assert.ok(demographics.resourceCan('Patient', 'patch'));
  assert.ok(demographics.resourceCan('Patient', 'vread'));
  const pointers = new CapabilityTool(await producer.capabilityStatement());
  assert.equal(pointers.capabilityContents({ resourceType: 'DocumentReference', capabilityType: 'conditionalCreate' }), true);
});

test('find a patient by NHS number', async () => {
  const find = (number) => patients.search({
    resourceType: 'Patient', searchParams: { identifier: `${NHS_NUMBER}|${number}` }, options: withHeaders(),
  });
  const found = await find(PATIENT);
  assert.deepEqual(idsIn(found), [PATIENT]);
  assert.equal(found.entry[0].resource.name[0].family, 'Quillby');
  assert.equal((await find('9990000018')).total, 0);
});

test('search by POST', async () => {
  const found = await patients.search({
    resourceType: 'Patient',
    searchParams: { family: 'Quil*', birthdate: ['ge1980-01-01', 'le1980-12-31'], _format: 'application/fhir+json' },
    options: { ...withHeaders(), postSearch: true },
  });
  assert.equal(Client.httpFor(found).request.method, 'POST');
  assert.deepEqual(idsIn(found), [PATIENT]);
});

test('patch', async () => {
  const read = () => patients.read({ resourceType: 'Patient', id: PATIENT, options: withHeaders() });
  const version = responseOf(await read()).headers.get('ETag');
  const patch = () => patients.patch({
    resourceType: 'Patient',
    id: PATIENT,
    jsonPatch: [{ op: 'add', path: '/telecom/-', value: { system: 'email', use: 'home', value: 'maud@example.com' } }],
    options: withHeaders({ 'If-Match': version }),
  });
  await patch();
  await assert.rejects(patch(), (error) => error.response.status === 409);
  assert.deepEqual((await read()).telecom.map((item) => item.value), ['maud@example.com']);
});

test('_count never picks one of twins', async () => {
  const search = (searchParams) => patients.search({ resourceType: 'Patient', searchParams, options: withHeaders() });
  const find = (family, _count) => search({ family, birthdate: '1980-02-03', _count });
  assert.deepEqual(idsIn(await find('Quillby', 1)), [PATIENT]);
  assert.deepEqual(idsIn(await find('Twining', 100)).sort(), TWINS);
  await assert.rejects(find('Twining', 1), ({ response }) =>
    response.status === 422 && response.data.issue[0].details.coding[0].code === 'TOO_MANY_MATCHES');
  for (const found of [await find('Rider', 1), await search({ identifier: `${NHS_NUMBER}|${RESTRICTED}`, _count: 1 })]) {
    assert.deepEqual(idsIn(found), [RESTRICTED]);
    assert.equal(found.entry[0].resource.address, undefined);
  }
});

test('only the current version can be read', async () => {
  for (const id of [PATIENT, RESTRICTED]) { // the first has been patched
    const vread = (version) => patients.vread({ resourceType: 'Patient', id, version, options: withHeaders() });
    const current = await patients.read({ resourceType: 'Patient', id, options: withHeaders() });
    assert.deepEqual(await vread(current.meta.versionId), current);
    assert.equal('address' in current, id === PATIENT);
    await assert.rejects(vread(String(current.meta.versionId - 1)), ({ response }) =>
      response.status === 404 && /past versions are not served/.test(response.data.issue[0].diagnostics));
  }
});

test('create a pointer conditionally twice', async () => {
  const concept = (code, display) => ({ coding: [{ system: 'http://snomed.info/sct', code, display }] });
  const organisation = { identifier: { system: 'https://fhir.nhs.uk/Id/ods-organization-code', value: ODS_CODE } };
  const create = () => producer.create({
    resourceType: 'DocumentReference',
    body: {
      resourceType: 'DocumentReference',
      status: 'current',
      masterIdentifier: { system: 'https://records.example/plans', value: '17' },
      subject: { identifier: { system: NHS_NUMBER, value: PATIENT } },
      type: concept('736253002', 'Mental health crisis plan'),
      category: [concept('734163000', 'Care plan')],
      author: [organisation],
      custodian: organisation,
      content: [{ attachment: { contentType: 'application/pdf', url: 'https://records.example/plans/17.pdf' } }],
    },
    options: withHeaders({ 'If-None-Exist': 'identifier=https://records.example/plans|17' }),
  });
  const first = await create();
  const second = await create();
  assert.deepEqual([responseOf(first).status, responseOf(second).status], [201, 200]);
  assert.equal(responseOf(second).headers.get('Location'), responseOf(first).headers.get('Location'));
  const found = await consumer.search({
    resourceType: 'DocumentReference',
    searchParams: { 'subject:identifier': `${NHS_NUMBER}|${PATIENT}`, _format: 'json' },
    options: withHeaders(),
  });
  assert.deepEqual(idsIn(found), [second.id]);
});
