package events

import (
	"encoding/json"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// tour is a signal on its way through a patient's NHS numbers, each of which may be on lists. It visits them one after
// another, and carries the lists that have matched, so that a subscription receives the signal once even if its list has
// several of the numbers. Most patients have one number, and their tour ends where it begins.
type tour struct {
	// Signal is the encoded signal, Filtering its attributes and PointerType the field of CloudEvent. They are set when
	// the tour first leaves a shard.
	Signal      json.RawMessage   `json:"signal"`
	Filtering   map[string]string `json:"filtering,omitempty"`
	PointerType string            `json:"pointerType,omitempty"`
	// Time is that of the change, in Unix microseconds.
	Time int64 `json:"time"`
	// Recheck becomes Notice.RecheckPatients.
	Recheck []string `json:"recheck,omitempty"`
	// OnlyMerged keeps the tour from going on to a survivor. A read under that does not disclose the signal's number.
	OnlyMerged bool `json:"onlyMerged,omitempty"`
	// Stops starts with the number to visit now.
	Stops   []stop        `json:"stops"`
	Visited []fhir.Number `json:"visited,omitempty"`
	Matched []string      `json:"matched,omitempty"`
}

// stop is a number to visit. If set, Into is the number that lists it as merged, which its own record must confirm.
type stop struct {
	Number fhir.Number `json:"number"`
	Into   fhir.Number `json:"into,omitempty"`
}

// beginTours returns the notifications for the subscriptions to lists that have the event's number, and those that
// relay its signals to the patient's other numbers.
func (b *Registry) beginTours(r record.Reader, o *eventContext) (notices []Notice, _ error) {
	n, isPatient := fhir.ParseNumber(string(o.fact.Subject))
	for _, e := range o.signals {
		if !isPatient || !b.Index.hasLists(e.Type) {
			continue
		}
		t := tour{Time: o.event.Time, Recheck: o.toRecheck(), OnlyMerged: o.namesOnlyNumber(), Stops: []stop{{Number: n}}}
		more, err := b.visit(r, t, e, o.event.ID)
		if err != nil {
			return nil, err
		}
		notices = append(notices, more...)
	}
	return notices, nil
}

// continueTour matches a fact.ListedSignal. A corrupt one matches nothing, because an error would block the outbox.
func (b *Registry) continueTour(r record.Reader, event Event) ([]Notice, error) {
	f, err := fact.Parse(event.Event)
	if err != nil {
		return nil, nil
	}
	var t tour
	if json.Unmarshal(f.Detail, &t) != nil || len(t.Stops) == 0 {
		return nil, nil
	}
	// The signal has been accepted once. Parsing finds a fault in it if the cluster's links are relative.
	e, _ := parseStoredSignal(t.Signal)
	e.Filtering, e.pointerType = t.Filtering, t.PointerType
	return b.visit(r, t, e, event.ID)
}

// visit matches a signal at the tour's first stop, of which r is a view, and relays it to the next.
func (b *Registry) visit(r record.Reader, t tour, e CloudEvent, eventID string) (notices []Notice, _ error) {
	here := t.Stops[0]
	t.Stops = t.Stops[1:]
	rec, _, err := r.Get(people.Key(here.Number))
	if err != nil {
		return nil, err
	}
	into, _ := people.SupersededBy(rec)
	isRemote := len(t.Visited) > 0 || into != "" // the record that says whether the patient is restricted
	if here.Into == "" || here.Into == into {
		if notices, err = b.matchLists(r, &t, here.Number, e); err != nil {
			return nil, err
		}
		if err := t.extend(r, here.Number, into); err != nil {
			return nil, err
		}
	}
	if len(t.Stops) > 0 {
		notices = append(notices, Notice{ID: uuidOf(eventID, e.Type), Relay: t.relay(e)})
	}
	for i := range notices {
		notices[i].RecheckPatients, notices[i].NeedsRecheck = t.Recheck, isRemote && t.Recheck != nil
	}
	return notices, nil
}

// matchLists returns the notifications for the lists that have a number, and have not matched yet.
func (b *Registry) matchLists(r record.Reader, t *tour, n fhir.Number, e CloudEvent) (notices []Notice, _ error) {
	memberships, err := membershipsOf(r, record.Subject(n))
	if err != nil {
		return nil, err
	}
	var lists []string
	for _, m := range memberships {
		if !b.DeletedLists.has(m) && !slices.Contains(t.Matched, m.list) {
			lists = append(lists, m.list)
		}
	}
	values := func(by string) []string {
		if by != byList {
			return nil
		}
		return lists
	}
	var body []byte // encoded once for all subscriptions
	for c := range b.Index.candidates(e.Type, values) {
		existed := c.Created <= t.Time+createdSlack.Microseconds()
		if !existed || !b.matches(c.filter, e, time.UnixMicro(t.Time).UTC()) {
			continue
		}
		if body == nil {
			body = e.JSON()
		}
		notices = append(notices, signalNotice(e, body, c, b.BaseURL))
		if id := c.keys[0].value; !slices.Contains(t.Matched, id) {
			t.Matched = append(t.Matched, id)
		}
	}
	return notices, nil
}

// extend records the visit of n, which is merged into another unless into is empty, and adds its neighbours as stops.
func (t *tour) extend(r record.Reader, n, into fhir.Number) error {
	merged, err := people.MergeListOf(r, n)
	if err != nil {
		return err
	}
	t.Visited = append(t.Visited, n)
	if into != "" && !t.OnlyMerged {
		t.Stops = append(t.Stops, stop{Number: into})
	}
	for _, other := range merged.Numbers {
		t.Stops = append(t.Stops, stop{other, n})
	}
	t.Stops = slices.DeleteFunc(t.Stops, func(s stop) bool { return slices.Contains(t.Visited, s.Number) })
	if len(t.Visited) > people.MaxMerged { // only older releases made such merges
		t.Stops = nil
	}
	return nil
}

// relay returns the fact that continues the tour at its next stop.
func (t tour) relay(e CloudEvent) *fact.Fact {
	t.Signal, t.Filtering, t.PointerType = e.JSON(), e.Filtering, e.pointerType
	if e.attribute != nil { // another shard cannot compute them
		t.Filtering = map[string]string{}
		for _, name := range signalAttributes[e.Type] {
			if value, ok := e.attribute(name); ok {
				t.Filtering[name] = value
			}
		}
	}
	detail, _ := txn.MarshalVerbatim(t) // the signal is valid JSON, and is delivered as it is
	return &fact.Fact{Kind: fact.ListedSignal, Subject: record.Subject(t.Stops[0].Number), Detail: detail}
}
