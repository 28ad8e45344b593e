package summaries

import (
	"strconv"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Store decides a POST /Bundle that ParseUpload has found right: the summary becomes
// the person's current one, and what it replaces stays as its history. request is what
// a retry is known by; zero for a request that is not remembered. elsewhere is the refusal
// of the person under another number, nil where there is none.
//
// What was asked of the message by itself comes first, then whether there is such a
// person, then consent, then whether the event is new: to whom the person refuses the
// summary, it is not said what there is.
//
// A summary replaces whatever is current, whether it names it in relatesTo or not: the
// public service has one summary of a person, the last that was sent. One that comes after what replaces
// it, since the practice had to send it again, is kept and not shown: it has less.
func Store(r record.Reader, u Upload, elsewhere error, request record.RequestID) (fhir.Decision, error) {
	somebody, err := person(r, u.number, UploadNumberUnknown())
	if err != nil {
		return fhir.Decision{}, err
	}
	f, err := u.facts(r)
	switch {
	case err != nil:
		return fhir.Decision{}, err
	case f.refused():
		return fhir.Decision{}, ConsentRefused()
	case elsewhere != nil:
		return fhir.Decision{}, elsewhere
	case f.event.Version > 0:
		return fhir.Decision{}, DuplicateEvent(u.id, u.number)
	}
	return u.decide(f, request, somebody)
}

// Load decides the load of a summary by an operator: consent is between the person and
// clinicians and does not bind it, since what is loaded is not shown by it. A summary
// that was uploaded before is answered 200 and nothing is written: a load may be
// started again. The others are 201. Whether there is such a person is not asked, since
// people and their summaries are loaded side by side. Nor are the summaries of a person who had two
// numbers loaded in the order in which they were made, so that is kept.
func Load(r record.Reader, u Upload) (fhir.Decision, error) {
	f, err := u.facts(r)
	if err != nil {
		return fhir.Decision{}, err
	}
	if f.event.Version > 0 {
		return fhir.Decision{Answer: fhir.Answer{Status: 200}}, nil
	}
	if !u.made.IsZero() {
		f.made = strconv.AppendInt(nil, u.made.UnixMicro(), 10)
	}
	return u.decide(f, record.RequestID{})
}

// facts is what a decision on an upload rests on.
type facts struct {
	held
	current, event record.Read
	// late: the summary was replaced before it came. Marks are what says so, of each of its identifiers.
	late  bool
	marks [2]record.Read
	// next is the mark of the summary that it replaces, and nextAt when that was replaced last.
	next   record.Read
	nextAt int64
	// made is when a loaded summary was made; see Found.
	made []byte
}

func (u Upload) facts(r record.Reader) (f facts, err error) {
	if f.held, err = readState(r, u.number); err != nil {
		return f, err
	}
	for _, read := range [...]struct {
		to  *record.Read
		key record.Key
	}{
		{&f.current, summaryKey(u.number)}, {&f.event, eventKey(u.number, u.id)},
	} {
		rec, _, err := r.Get(read.key)
		if err != nil {
			return f, err
		}
		*read.to = record.Read{Key: read.key, Version: rec.Version}
	}
	for i, id := range [...]string{u.id, u.composition} {
		var at int64
		if f.marks[i], at, err = replaced(r, u.number, id); err != nil {
			return f, err
		}
		f.late = f.late || !u.made.IsZero() && u.made.UnixMicro() < at
	}
	f.next, f.nextAt, err = replaced(r, u.number, u.replaces)
	return f, err
}

// replaced reads the mark of a summary that was replaced, and when: in microseconds since 1970, as the
// one that replaced it says, but not later than that came. 0: it was not, or nobody said when.
func replaced(r record.Reader, n fhir.Number, id string) (record.Read, int64, error) {
	key := eventKey(n, id+"/replaced")
	mark, _, err := r.Get(key)
	made, none := strconv.ParseInt(string(mark.Body), 10, 64)
	if none != nil {
		made = 0
	}
	return record.Read{Key: key, Version: mark.Version}, min(made, mark.Time), err
}

func (u Upload) decide(f facts, request record.RequestID, further ...record.Read) (fhir.Decision, error) {
	m := record.Mutation{Subject: record.Subject(u.number), Request: request, Reads: append(further, f.read, f.current, f.event, f.marks[0], f.marks[1])}
	if at := u.made.UnixMicro(); u.replaces != "" && at > f.nextAt {
		m.Reads = append(m.Reads, f.next)
		m.Writes = append(m.Writes, record.Write{Key: f.next.Key, Version: f.next.Version + 1, Body: strconv.AppendInt(nil, at, 10)})
	}
	if f.late {
		m.Outcome = outcome(u.number, f.current.Version)
		m.Writes = append(m.Writes, record.Write{Key: f.event.Key, Version: 1, Body: u.body})
		return fhir.Decision{Mutation: m, Answer: accepted()}, nil
	}
	stateWrite, err := f.write(state{Permission: f.Permission, Current: u.id, Patient: u.patient})
	if err != nil {
		return fhir.Decision{}, err
	}
	version := f.current.Version + 1
	m.Outcome = outcome(u.number, version)
	m.Writes = append(m.Writes, stateWrite,
		record.Write{Key: f.current.Key, Version: version, KeepHistory: true, Body: u.body},
		record.Write{Key: f.event.Key, Version: 1, Body: f.made})
	return fhir.Decision{Mutation: m, Answer: accepted()}, nil
}
