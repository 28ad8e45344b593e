package submissions

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxDepartures limits the departures in an owner. All but the last are complete, unless a file was abandoned.
const maxDepartures = 8

// owner records which resource an organisation has stored under an identifier, and for which patient.
type owner struct {
	// stamp identifies the last batch with this identifier, and verdicts holds the results of its lines.
	stamp    uint64
	verdicts []lineResult
	// state counts the changes. person is empty if no resource is stored.
	state   uint64
	person  fhir.Number
	content content
	// departures lists the patients from whom the resource was removed, oldest first.
	departures []departure
	// waits means that an unmatched line was kept for retries. It may have expired since.
	waits bool
}

// departure records that a patient must not have any earlier state of the resource.
type departure struct {
	person fhir.Number
	state  uint64
}

var owners = txn.Table[owner]{ID: record.ActivityOwners, Encode: encodeOwner, Decode: decodeOwner}

func decodeOwner(rec record.Record) (o owner, err error) {
	c := record.Decoder{Rest: rec.Body}
	o = owner{stamp: c.Uvarint(), state: c.Uvarint(), waits: c.Uvarint() == 1, person: fhir.Number(c.Bytes())}
	o.content.kind = string(c.Bytes())
	if copy(o.content.hash[:], c.Bytes()) != len(o.content.hash) {
		return o, txn.ErrCorrupt
	}
	for v := range slices.Chunk(c.Bytes(), 3) {
		if len(v) < 3 || outcome(v[0]) >= outcomes || matching.Step(v[2]) > matching.Algorithmic {
			return o, txn.ErrCorrupt
		}
		o.verdicts = append(o.verdicts, lineResult{outcome(v[0]), reason(v[1]), matching.Step(v[2])})
	}
	for range min(c.Uvarint(), maxDepartures) {
		o.departures = append(o.departures, departure{fhir.Number(c.Bytes()), c.Uvarint()})
	}
	if c.Bad || len(c.Rest) > 0 {
		return o, txn.ErrCorrupt
	}
	return o, nil
}

func encodeOwner(o owner, w *record.Write) error {
	var waits uint64
	if o.waits {
		waits = 1
	}
	b := binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(make([]byte, 0, 64), o.stamp), o.state), waits)
	b = record.AppendBytes(record.AppendBytes(record.AppendBytes(b, []byte(o.person)), []byte(o.content.kind)), o.content.hash[:])
	b = binary.AppendUvarint(b, uint64(3*len(o.verdicts)))
	for _, v := range o.verdicts {
		b = append(b, byte(v.outcome), byte(v.reason), byte(v.step))
	}
	b = binary.AppendUvarint(b, uint64(len(o.departures)))
	for _, d := range o.departures {
		b = binary.AppendUvarint(record.AppendBytes(b, []byte(d.person)), d.state)
	}
	w.Body = b
	return nil
}

// setState sets the patient and content, and reports whether they changed. A resource whose type changes is removed
// first, because readers see it as a different resource.
func (o *owner) setState(person fhir.Number, c content) bool {
	if person == o.person && c == o.content {
		return false
	}
	if o.person != "" && (person != o.person || c.kind != o.content.kind) {
		o.state++
		o.departures = slices.DeleteFunc(o.departures, func(d departure) bool { return d.person == o.person })
		o.departures = append(o.departures[max(0, len(o.departures)+1-maxDepartures):], departure{o.person, o.state})
	}
	o.state, o.person, o.content = o.state+1, person, c
	return true
}

// claim holds the lines of a batch that share an identifier, in order.
type claim struct {
	lines []*line
	// owner is the result of the transaction. changed means that it has a new state, which no patient's records reflect
	// yet.
	owner   owner
	changed bool
	// stamp is the last one that the transaction found, and verdicts holds the results of the lines.
	stamp    uint64
	verdicts []lineResult
}

// decide computes the result of each line, and writes the owner's final state.
func (c *claim) decide(tx *txn.Tx, stamp uint64, from sender, now time.Time) (err error) {
	key, o := c.lines[0].owner, &c.owner
	c.changed = false
	if *o, _, err = owners.Get(tx, key); err != nil {
		return err
	}
	last, stampKey := o, c.lines[0].stampKey(from)
	if stampKey != key {
		last = new(owner)
		if *last, _, err = owners.Get(tx, stampKey); err != nil {
			return err
		}
	}
	c.stamp, c.verdicts = last.stamp, last.verdicts
	switch {
	case last.stamp > stamp:
		return job.ErrSuperseded
	case last.stamp == stamp && len(last.verdicts) == len(c.lines):
		owners.Put(tx, stampKey, *last) // unchanged, but a follower confirms a write faster than a read
		return nil
	}
	var before record.Record
	if o.waits || slices.ContainsFunc(c.lines, func(l *line) bool { return l.verdict.outcome == unmatched }) {
		if before, _, err = tx.Get(unmatchedKey(key)); err != nil {
			return err
		}
	}
	person, held, waits := o.person, o.content, o.waits && before.Version != 0
	last.stamp, last.verdicts = stamp, make([]lineResult, len(c.lines))
	c.verdicts = last.verdicts
	for i, l := range c.lines {
		v := l.verdict
		switch {
		case v.outcome == unmatched:
		case l.deletes && (person != "" || waits):
			v.outcome = deleted
		case l.person == person && l.content == held: // includes deleting an absent resource
			v.outcome = unchanged
		case person != "":
			v.outcome = replaced
		}
		if last.verdicts[i], waits = v, v.outcome == unmatched; !waits {
			person, held = l.person, l.content
		}
	}
	c.changed, o.waits = o.setState(person, held), waits
	owners.Put(tx, key, *o)
	if stampKey != key {
		owners.Put(tx, stampKey, *last)
	}
	if waits {
		k := unmatchedLine{stamp: stamp, until: now.Add(keepTime), from: from, text: c.lines[len(c.lines)-1].text}
		k.put(tx, key, now)
	} else if before.Version != 0 {
		tx.Delete(unmatchedKey(key))
	}
	return nil
}

// placement applies an owner's state to a patient. It stores line or, if that is nil, removes the resource.
type placement struct {
	person fhir.Number
	id     string
	state  uint64
	line   *line
	// needed means that the placement is known not to have been applied.
	needed bool
}

// placements appends the removals and the store that the owner's state requires. It adds no store if the content comes
// from an earlier batch.
func (c *claim) placements(removals, stores []placement) (_, _ []placement) {
	o, id := &c.owner, c.lines[0].id
	for _, d := range o.departures {
		removals = append(removals, placement{person: d.person, id: id, state: d.state})
	}
	if i := slices.IndexFunc(c.lines, func(l *line) bool { return l.content == o.content }); i >= 0 && o.person != "" {
		stores = append(stores, placement{person: o.person, id: id, state: o.state, line: c.lines[i], needed: c.changed})
	}
	return removals, stores
}

func (p placement) bytes() int {
	if p.line == nil {
		return 0
	}
	return len(p.line.text)
}

// add applies the placement, unless the patient has that state or a later one. That condition is permanent, so a stale
// view can establish it.
func (p placement) add(tx *txn.Tx, organisation string, now time.Time) error {
	key := record.Key{Subject: record.Subject(p.person), Table: record.Activities, Rest: p.id}
	fenceKey := record.Key{Subject: key.Subject, Table: record.ActivityOwners, Rest: p.id}
	held, _, err := tx.Untracked().Get(key)
	if err != nil || held.Version >= p.state {
		return err
	}
	fence, _, err := tx.Untracked().Get(fenceKey)
	if err != nil || fence.Version >= p.state {
		return err
	}
	// A number that was erased or given up for a new identity after the line was matched accepts no writes. The line is
	// rejected, so that it neither blocks the provider's file nor counts as stored.
	if d, err := people.DecisionOf(tx.Untracked(), p.person); err != nil || d.IsFinal() {
		if err == nil && p.line != nil {
			p.line.verdict = lineResult{outcome: rejected, reason: numberWithdrawn}
		}
		return err
	}
	tx.Require(key, held.Version)
	tx.Require(fenceKey, fence.Version)
	if p.line != nil {
		tx.Put(record.Write{Key: key, Version: p.state, Attributes: []byte(p.line.content.kind + "\x00" + cmp.Or(p.line.predecessor, organisation)), Body: p.line.body(p.person, now)})
		return nil
	}
	tx.Put(record.Write{Key: fenceKey, Version: p.state})
	if held.Version != 0 {
		tx.Delete(key)
	}
	return nil
}
