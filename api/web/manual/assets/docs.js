// The forms of /docs, made from /openapi3.json. All text goes into the page as text.
'use strict';

// groups orders the services by their tags, as the manual's list of services does. Any other tag follows at the end.
const groups = {
  'Core services': ['Demographics', 'PointerProducer', 'PointerConsumer', 'Summaries', 'Prescriptions', 'EventMessages', 'EventSignals'],
  'Connecting systems': ['Tokens', 'Mailboxes', 'Organisations', 'Systems', 'Retrieval'],
  'Care': ['PatientPrescriptions', 'Immunisations', 'PatientRecord', 'Referrals', 'EReferrals', 'ServiceDirectory', 'Pathology',
    'LaboratoryResults', 'Implants', 'Safeguarding', 'RecordSearch'],
  "Identity and patients' choices": ['Identity', 'Deaths', 'Quality', 'PracticeRegistration', 'Proxies', 'Preferences',
    'InvitationPreferences', 'AccessRecord'],
  'Populations': ['Bulk', 'Recall', 'Deidentify'],
};

// chosen maps a value of the examples to the one that the server chose in its place, by service.
const chosen = new Map();
// provided has, by service, the values of the examples that its own responses replace.
const provided = new Map();
// versions maps the path of a resource to the last ETag that a response gave for it.
const versions = new Map();
// refills has a function for each form that brings it up to date with these two.
const refills = [];
let sandbox = false;

function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

const hex = bytes => [...new Uint8Array(bytes)].map(b => b.toString(16).padStart(2, '0')).join('');

// uuid does without crypto.randomUUID, which a page has only over TLS or on loopback.
const uuid = () => hex(crypto.getRandomValues(new Uint8Array(16))).replace(/^(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-');

const quote = text => "'" + text.replaceAll("'", "'\\''") + "'";

// authorization is the header for a request: the reader's own token, or in a sandbox what the example's persona sends.
async function authorization(operation, persona, mailbox) {
  const own = document.getElementById('token').value.trim();
  if (!operation.security.length) return '';
  if (own.startsWith('NHSMESH ')) return own;
  if (!operation.security[0].mailbox && own) return 'Bearer ' + own.replace(/^Bearer\s+/i, '');
  if (!sandbox) return '';
  if (operation.security[0].mailbox) {
    const bytes = text => new TextEncoder().encode(text);
    const nonce = uuid(), time = new Date().toISOString().replace(/\D/g, '').slice(0, 12);
    const key = await crypto.subtle.importKey('raw', bytes('TestKey'), { name: 'HMAC', hash: 'SHA-256' }, false, ['sign']);
    const signature = await crypto.subtle.sign('HMAC', key, bytes(`${mailbox}:${nonce}:0:password:${time}`));
    return `NHSMESH ${mailbox}:${nonce}:0:${time}:${hex(signature)}`;
  }
  const answer = await fetch('/sandbox/v1/token', { method: 'POST', body: JSON.stringify({ persona: persona || 'user:clinician' }) });
  return answer.ok ? 'Bearer ' + (await answer.json()).access_token : '';
}

const formType = 'application/x-www-form-urlencoded';

// pathOf returns an operation's path with the values of its fields.
const pathOf = (path, fields) => fields.filter(({ parameter }) => parameter.in === 'path')
  .reduce((text, { parameter, input }) => text.replace(`{${parameter.name}}`, () => encodeURIComponent(input.value.trim())), path);

// substitute replaces the examples' values in a text with those that the server chose, also within a longer value.
function substitute(given, text) {
  const samples = [...given.keys()].sort((a, b) => b.length - a.length).map(sample => sample.replace(/[^\w\s-]/g, '\\$&'));
  return samples.length ? text.replace(new RegExp(samples.join('|'), 'g'), sample => given.get(sample)) : text;
}

// valuesFor returns the values that the server chose for a service's examples. A placeholder that none of them provides
// comes from another service, as the baby of a birth does.
function valuesFor(tag) {
  const isBorrowed = ([sample]) => sample.startsWith('THE-') && !provided.get(tag).has(sample);
  return new Map([...[...chosen.values()].flatMap(values => [...values].filter(isBorrowed)), ...chosen.get(tag)]);
}

// send makes the request of a form, shows the answer and the same request for curl, and returns the status.
// If findsVersion is set, it reads the resource first, for its If-Match.
async function send({ path, method, operation, fields, body, type, step, given, output, findsVersion }) {
  const query = new URLSearchParams(), headers = {};
  let mailbox = '', isExample = true;
  path = pathOf(path, fields);
  for (const { parameter, input, example } of fields) {
    const value = input.value.trim();
    if (parameter.name === 'mailbox_id') mailbox = value;
    if (parameter.in === 'path') isExample &&= value === example;
    else if (parameter.in === 'header' && value) headers[parameter.name] = value;
    else if (value) (parameter.schema.type === 'array' ? value.split(/\s*;\s*/) : [value]).forEach(v => query.append(parameter.name, v));
  }
  const credentials = await authorization(operation, step?.persona, mailbox);
  if (credentials) headers.Authorization = credentials;
  if (findsVersion && !versions.has(path)) {
    const { Authorization } = headers, name = Object.keys(headers).find(name => name.toLowerCase() === 'if-match');
    const current = await fetch(path, { headers: { ...(Authorization && { Authorization }), 'X-Request-ID': uuid() }, cache: 'no-store' });
    if (current.ok && current.headers.has('ETag')) versions.set(path, headers[name] = current.headers.get('ETag'));
  }
  let sent = body?.value;
  if (body) headers['Content-Type'] = type;
  if (type === formType) sent = sent.trim();
  const url = location.origin + path + (query.size ? '?' + query : '');
  const answer = await fetch(url, { method: method.toUpperCase(), headers, body: sent, cache: 'no-store' });
  let text = await answer.text(), json;
  try { text = JSON.stringify(json = JSON.parse(text), null, 2); } catch { /* not JSON: shown as it came */ }

  for (const [sample, place] of Object.entries(answer.ok && step?.gives || {})) {
    const value = place.startsWith('header:') ? answer.headers.get(place.slice(7)) : place.split('.').reduce((at, name) => at?.[name], json);
    if (place === 'header:ETag' && !isExample) continue; // it is the version of another resource
    if (value) given.set(sample, place.endsWith('Location') ? value.split('/').pop() : value);
  }
  if (answer.ok && answer.headers.has('ETag')) versions.set(path, answer.headers.get('ETag'));
  const curl = [`curl -i -X ${method.toUpperCase()} ${quote(url)}`, ...Object.entries(headers).map(([name, value]) => '-H ' + quote(`${name}: ${value}`))];
  if (body) curl.push('--data-binary ' + quote(sent));
  const lines = [...answer.headers].filter(([name]) => !/^(access-control-|date$|content-length$)/.test(name)).map(([name, value]) => `${name}: ${value}`);
  output.replaceChildren(
    make('p', { class: answer.ok ? 'good' : 'bad', role: 'status' }, `${answer.status} ${answer.statusText}`),
    make('pre', { tabindex: 0 }, lines.join('\n') + '\n\n' + text),
    make('details', {}, make('summary', {}, 'This request for curl'), make('pre', { tabindex: 0 }, curl.join(' \\\n  '))));
  return answer.status;
}

// form returns the form of an operation, filled in with the chosen example.
function form(api, path, method, operation) {
  const steps = operation['x-sandbox'] || [], given = chosen.get(operation.tags[0]);
  const element = make('form'), further = make('details', {}, make('summary', {}, 'Further parameters')), output = make('div');
  if (operation.description) element.append(make('p', {}, operation.description));
  const choice = make('select', {}, ...steps.map(s => make('option', {}, `Step ${s.step}: ${s.summary}` + (s.persona ? ` (as ${s.persona})` : ''))));
  if (steps.length) element.append(make('label', {}, 'Example', choice));
  const fields = operation.parameters.map(parameter => {
    const input = make('input', { autocomplete: 'off', spellcheck: false });
    const note = [parameter.in + (parameter.required ? ', required.' : '.'), parameter.description, parameter.schema.type === 'array' && 'Put ; between values.'];
    const label = make('label', {}, parameter.name + ' ', make('small', {}, note.filter(Boolean).join(' ')), input);
    (parameter.required || parameter.examples ? element : further).append(label);
    return { parameter, input };
  });
  if (further.children.length > 1) element.append(further);
  const type = Object.keys(operation.requestBody?.content || {})[0];
  const body = type && make('textarea', { rows: 12, spellcheck: false });
  if (body) element.append(make('label', {}, 'Body ', make('small', {}, type), body));
  const button = make('button', {}, 'Send');
  element.append(button, output);

  const field = name => fields.find(({ parameter }) => parameter.name.toLowerCase() === name)?.input;
  const requestID = field('x-request-id'), ifMatch = field('if-match');
  // The ID changes only with the request, or once that has its outcome. Sending it again is otherwise a retry.
  const newAttempt = () => { if (requestID) requestID.value = uuid(); };
  let edited = false, ownVersion = false, unsettled = false;
  const refill = () => {
    if (unsettled) return;
    if (!edited) {
      const name = steps[choice.selectedIndex]?.example, values = valuesFor(operation.tags[0]);
      for (const one of fields.filter(({ input }) => input !== requestID)) {
        one.input.value = one.example = substitute(values, [one.parameter.examples?.[name]?.value ?? ''].flat().join('; '));
      }
      const value = api.components.examples[name]?.value ?? {};
      const text = typeof value === 'string' ? value : JSON.stringify(value, (_, v) => typeof v === 'string' ? substitute(values, v) : v, 2);
      if (body) body.value = type === formType && typeof value !== 'string' ? String(new URLSearchParams(JSON.parse(text))) : text;
    }
    if (ifMatch && !ownVersion) ifMatch.value = versions.get(pathOf(path, fields)) ?? ifMatch.value;
  };
  element.oninput = ({ target }) => {
    edited = target !== choice;
    ownVersion = edited && (ownVersion || target === ifMatch);
    unsettled = false;
    if (target !== requestID) newAttempt();
    refill();
  };
  // The second click of a double click may come after the response.
  button.onclick = event => { if (event.detail > 1) event.preventDefault(); };
  element.onsubmit = async event => {
    event.preventDefault();
    if (button.ariaDisabled) return;
    button.ariaDisabled = 'true'; // unlike the attribute disabled, this keeps the focus
    output.replaceChildren(make('p', { class: 'quiet' }, 'Sending…'));
    unsettled = true;
    try {
      // An example's version is that of a new sandbox. Elsewhere, only the reader can know which version they have seen.
      const findsVersion = sandbox && ifMatch?.value && !ownVersion && api.paths[path].get;
      unsettled = await send({ path, method, operation, fields, body, type, step: steps[choice.selectedIndex], given, output, findsVersion }) >= 500;
    } catch (error) {
      const advice = requestID ? 'Send repeats this request with the same ID.' : 'The request may have taken effect.';
      output.replaceChildren(make('p', { class: 'bad', role: 'alert' }, `No answer: ${error.message}. ${advice}`));
    }
    if (!unsettled) newAttempt();
    refills.forEach(one => one());
    button.ariaDisabled = null;
  };
  newAttempt();
  refill();
  refills.push(refill);
  return element;
}

const title = tag => tag['x-displayName'] || tag.name;

// grouped returns each group's name with its tags, in the order of the page.
function grouped(tags) {
  const listed = Object.values(groups).flat();
  const named = names => names.flatMap(name => tags.filter(tag => tag.name === name));
  return [
    ...Object.entries(groups).map(([name, names]) => [name, named(names)]),
    ['Other services', tags.filter(tag => !listed.includes(tag.name))],
  ].filter(([, members]) => members.length);
}

// operationRows returns a row for each operation of a service, in the order of its examples, with its words for the search.
function operationRows(api, tag) {
  const order = ({ operation }) => operation['x-sandbox']?.[0].step ?? 1000;
  const own = Object.entries(api.paths)
    .flatMap(([path, methods]) => Object.entries(methods).map(([method, operation]) => ({ path, method, operation })))
    .filter(o => o.operation.tags[0] === tag.name).sort((a, b) => order(a) - order(b));
  provided.set(tag.name, new Set(own.flatMap(o => o.operation['x-sandbox'] || []).flatMap(step => Object.keys(step.gives || {}))));
  const rows = [], offered = new Set(), examplesOf = operation => (operation['x-sandbox'] || []).map(step => step.example);
  for (const { path, method, operation } of own) {
    // The further paths of an operation have its id and a number. They are named in its entry, and have one of their
    // own only for an example that no other entry has.
    const first = /\d$/.test(operation.operationId) && own.find(o => o.operation.operationId === operation.operationId.slice(0, -1));
    if (first && examplesOf(operation).every(name => offered.has(name) || examplesOf(first.operation).includes(name))) continue;
    examplesOf(operation).forEach(name => offered.add(name));
    const also = own.filter(o => o.path !== path && o.operation.operationId.slice(0, -1) === operation.operationId).map(o => o.path);
    const row = make('details', { class: 'operation', id: operation.operationId },
      make('summary', {}, make('b', { class: method }, method.toUpperCase()), make('span', {}, operation.summary), make('code', {}, path)));
    row.ontoggle = () => {
      if (!row.open || row.querySelector('form')) return;
      const made = form(api, path, method, operation);
      if (also.length) made.prepend(make('p', { class: 'quiet' }, 'Also at ' + also.join(' and ')));
      row.append(made);
    };
    rows.push({ row, words: [title(tag), method, path, ...also, operation.summary, operation.description, operation.operationId].join(' ').toLowerCase() });
  }
  return rows;
}

// markCurrent marks the link of the service that is at the top of the window.
function markCurrent(services) {
  const visible = services.filter(({ section }) => !section.hidden);
  const current = visible.findLast(({ section }) => section.getBoundingClientRect().top < innerHeight / 4);
  for (const service of services) service.link.ariaCurrent = service === current ? 'location' : null;
}

// show lists the operations by group and service, and builds the navigation and the search.
function show(api) {
  const rows = [], services = [], parts = [];
  // A wide screen has room for every link beside the operations. A narrow one has the navigation above them.
  const isWide = matchMedia('(min-width: 62rem)').matches;
  for (const [name, tags] of grouped(api.tags)) {
    const group = make('section', {}, make('h2', {}, name)), links = make('ul', { class: 'list' });
    const menu = make('details', {}, make('summary', {}, name), links);
    menu.open = isWide || !parts.length;
    parts.push({ section: group, entry: menu });
    for (const tag of tags) {
      chosen.set(tag.name, new Map());
      const own = operationRows(api, tag), link = make('a', { href: '#' + tag.name }, title(tag)), entry = make('li', {}, link);
      const section = make('section', { id: tag.name },
        make('a', { class: 'up', href: '#contents' }, 'All services'), make('h3', {}, title(tag)),
        make('p', { class: 'quiet' }, (tag.description || '').split('\n\n')[0]), ...own.map(({ row }) => row));
      rows.push(...own);
      services.push({ section, link });
      parts.push({ section, entry });
      group.append(section);
      links.append(entry);
    }
    document.getElementById('services').append(group);
    document.getElementById('contents').append(menu);
  }
  addEventListener('scroll', () => markCurrent(services), { passive: true });
  const search = document.getElementById('search');
  (search.oninput = () => {
    const wanted = search.value.toLowerCase().split(/\s+/);
    for (const { row, words } of rows) row.hidden = !wanted.every(word => words.includes(word));
    for (const { section, entry } of parts) section.hidden = entry.hidden = !section.querySelector('.operation:not([hidden])');
    document.getElementById('count').textContent = `${rows.filter(r => !r.row.hidden).length} of ${rows.length} operations`;
  })();
  const named = document.getElementById(location.hash.slice(1));
  if (named) Object.assign(named, { open: true }).scrollIntoView();
}

fetch('/openapi3.json').then(answer => answer.json()).then(show).catch(error => {
  document.getElementById('count').textContent = `The description could not be read: ${error.message}`;
});
// A sandbox with strict access has examples, but gives no tokens.
fetch('/sandbox/v1/token', { method: 'POST', body: JSON.stringify({ persona: 'user:clinician' }) }).then(answer => {
  sandbox = answer.ok;
  document.getElementById(sandbox ? 'sandbox' : 'strict').hidden = false;
});
