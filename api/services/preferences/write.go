package preferences

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// prefix is where the service answers.
const prefix = "/national-data-opt-out/STU3"

// Creation is a POST /Consent that is right by itself.
type Creation struct{ form }

// Subject is whose preference it is.
func (c Creation) Subject() record.Subject { return record.Subject(c.person) }

// ParseCreate reads the body of POST /Consent.
func ParseCreate(body []byte) (Creation, error) {
	f, err := parseForm(body, true)
	return Creation{f}, err
}

// Create decides a POST /Consent: a person has one preference and never two, whatever
// it says. id is NewID's; request is what a retry is known by, zero for one that is not
// remembered. elsewhere: the person has opted out under another number. Then to let data be
// shared is to change that; another opt-out does no harm, and stays if the merge is taken back.
func Create(r record.Reader, c Creation, elsewhere bool, id ID, request record.RequestID, now time.Time) (fhir.Decision, error) {
	subject := c.Subject()
	_, found, err := r.Get(consentKey(subject))
	if err != nil {
		return fhir.Decision{}, err
	}
	if found || elsewhere && c.Shares() {
		return fhir.Decision{}, Duplicate()
	}
	const first = 1
	body := c.stored(id, first, now)
	return fhir.Decision{Mutation: record.Mutation{
		Subject: subject,
		Request: request,
		Outcome: record.Outcome{Status: 201, Version: first, Subject: subject},
		Reads:   []record.Read{{Key: consentKey(subject)}, {Key: id.key()}},
		Writes: []record.Write{
			{Key: consentKey(subject), Version: first, KeepHistory: true, Attributes: attributes(c.optedOut, id), Body: body},
			{Key: id.key(), Version: 1, Body: []byte(subject)},
		},
	}, Answer: answer(201, id, first, body)}, nil
}

// Update is a PUT /Consent/{id} that is right by itself.
type Update struct {
	form
	id ID
	// match is the version that the client changes; 0 when it does not say.
	match uint64
}

// Subject is in whose shard the preference is.
func (u Update) Subject() record.Subject { return u.id.Subject() }

// ParseUpdate reads a PUT. The body need not repeat the id, but may not have another.
func ParseUpdate(path string, ifMatch string, body []byte) (Update, error) {
	id, err := ParseID(path)
	if err != nil {
		return Update{}, err
	}
	f, err := parseForm(body, false)
	if err != nil {
		return Update{}, err
	}
	if f.id != "" && f.id != path && f.id != string(id) {
		return Update{}, Invalid("The id in the body is not the one in the URL", "Consent.id")
	}
	u := Update{form: f, id: id}
	if ifMatch != "" && ifMatch != "*" { // any version: there is one, or the answer is 404
		version, ok := fhir.ParseETag(ifMatch)
		if !ok {
			return Update{}, words.InvalidValue(ifMatch, "If-Match")
		}
		u.match = version
	}
	return u, nil
}

// Change decides a PUT: a new version of what is there; it never creates. To clear an
// opt-out is to change it to inactive: that there was one stays in the history.
func Change(r record.Reader, u Update, request record.RequestID, now time.Time) (fhir.Decision, error) {
	old, err := locate(r, u.id)
	switch {
	case err != nil:
		return fhir.Decision{}, err
	case old.Key.Subject != record.Subject(u.person):
		return fhir.Decision{}, Invalid("A consent record stays with its patient", "Consent.patient.reference")
	case u.match != 0 && u.match != old.Version:
		return fhir.Decision{}, Conflict()
	}
	m := u.replace(old, u.id, now)
	m.Subject, m.Request = u.Subject(), request // where a retry looks for the outcome
	return fhir.Decision{Mutation: m, Answer: answer(200, u.id, m.Outcome.Version, m.Writes[0].Body)}, nil
}

// replace is the next version of a preference.
func (f form) replace(old record.Record, id ID, now time.Time) record.Mutation {
	version := old.Version + 1
	return record.Mutation{
		Subject: old.Key.Subject,
		Outcome: record.Outcome{Status: 200, Version: version, Subject: old.Key.Subject},
		Reads:   []record.Read{{Key: old.Key, Version: old.Version}},
		Writes: []record.Write{{Key: old.Key, Version: version, KeepHistory: true,
			Attributes: attributes(f.optedOut, id), Body: f.stored(id, version, now)}},
	}
}

// Made returns when a Change was made, in microseconds since 1970, by the version that it answered with.
func (u Update) Made(r record.Reader, version uint64) (int64, error) {
	rec, err := versionOf(r, consentKey(record.Subject(u.person)), version)
	return rec.Time, err
}

// Lift decides what a Change that lets data be shared means for another number of the person: the
// opt-out under it ends, with the same words. One that is newer than the change stays.
func Lift(r record.Reader, u Update, n fhir.Number, made int64, now time.Time) (record.Mutation, error) {
	old, found, err := r.Get(consentKey(record.Subject(n)))
	if err != nil || !found || old.Time > made {
		return record.Mutation{}, err
	}
	optedOut, id, err := attributesOf(old)
	if err != nil || !optedOut {
		return record.Mutation{}, err
	}
	return u.about(n).replace(old, id, now), nil
}

// optOutAgain is the service.Protection of a preference: a later opt-out comes back as it was, under its id and version.
func optOutAgain(restored record.Reader, later record.Record) (m record.Mutation, err error) {
	optedOut, id, err := attributesOf(later)
	if err != nil || !optedOut {
		return m, err
	}
	if already, err := OptedOut(restored, fhir.Number(later.Key.Subject)); err != nil || already {
		return m, err
	}
	return record.Mutation{Subject: later.Key.Subject, Writes: []record.Write{
		{Key: later.Key, Version: later.Version, KeepHistory: true, Attributes: later.Attributes, Body: later.Body},
		{Key: id.key(), Version: 1, Body: []byte(later.Key.Subject)},
	}}, nil
}

// Replay answers a repeated request as the first was: with the version that it made.
func Replay(r record.Reader, o record.Outcome) (fhir.Answer, error) {
	rec, err := versionOf(r, consentKey(o.Subject), o.Version)
	if err != nil {
		return fhir.Answer{}, err
	}
	_, id, err := attributesOf(rec)
	return answer(int(o.Status), id, rec.Version, rec.Body), err
}

func answer(status int, id ID, version uint64, body []byte) fhir.Answer {
	a := fhir.Answer{Status: status, Version: version, Body: body}
	if status == 201 {
		a.Header = map[string]string{"Location": location(id)}
	}
	return a
}

func location(id ID) string { return prefix + "/Consent/" + string(id) }
