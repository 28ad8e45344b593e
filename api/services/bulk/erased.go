package bulk

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// erasureNote keeps what an incremental export must know about an erased number, to tell whether its client may hold
// the person. The erasure purges the records from which an export would otherwise learn that. The note has no
// demographic details, and expires with the records of the deletions, whose table it shares.
type erasureNote struct {
	// Statuses lists the changes of the Patient's status and confidentiality, newest first.
	Statuses []notedStatus `json:"statuses,omitempty"`
	// If set, OptOut is when the opt-out under the number was last written.
	OptOut *stamp `json:"optOut,omitempty"`
	// Merged lists the numbers that may have been merged into this one.
	Merged []fhir.Number `json:"merged,omitempty"`
}

// stamp is the log index and the time of a version.
type stamp struct {
	Index uint64 `json:"index"`
	Time  int64  `json:"time"`
}

// notedStatus holds the encoded people.AccessStatus that a Patient had from some version on.
type notedStatus struct {
	stamp
	Attributes []byte `json:"attributes"`
}

// Limits on the changes in a note, and on the versions that are read for it.
const maxNotedStatuses, maxNotedVersions = 64, 1000

var erasureNotes = txn.Table[erasureNote]{ID: record.Removals}

// erasureNoteRest is shorter than the Rest of any record of a deletion.
const erasureNoteRest = "erased"

func erasureNoteKey(n fhir.Number) record.Key {
	return erasureNotes.Key(record.Subject(n), erasureNoteRest)
}

// version returns a record of n that was written at the stamp.
func (s stamp) version(n fhir.Number) record.Record {
	return record.Record{Key: people.Key(n), Version: 1, Index: s.Index, Time: s.Time}
}

// noteErasure stores the note in the transaction that begins the erasure of its subject.
//
// Harmless: if it misses an opt-out, a client receives the deletions of pseudonyms that it held until then.
func (s *server) noteErasure(tx *txn.Tx, now time.Time) error {
	n := fhir.Number(tx.Subject())
	if !people.Erases(tx, n) {
		return nil
	}
	note, err := s.describe(tx.Untracked(), n)
	if err == nil {
		erasureNotes.BlindPut(tx, erasureNoteKey(n), 1, *note, record.Due(now.Add(exportRetention)))
	}
	return err
}

// describe returns the note for a number as it is stored now.
func (s *server) describe(r record.Reader, n fhir.Number) (*erasureNote, error) {
	statuses, statusErr := statusesOf(r, n)
	merged, mergedErr := people.MergeListOf(r, n)
	optedOut, optOutErr := s.config.OptedOut(r, n)
	note := &erasureNote{Statuses: statuses, Merged: merged.Numbers}
	for rec, err := range r.Scan(record.Subject(n), record.Preferences) {
		if err != nil {
			return nil, err
		}
		if optedOut {
			note.OptOut = &stamp{rec.Index, rec.Time}
		}
	}
	return note, cmp.Or(statusErr, mergedErr, optOutErr)
}

// statusesOf returns the changes of a Patient's status. Beyond the limits, the oldest one counts from the beginning.
func statusesOf(r record.Reader, n fhir.Number) (all []notedStatus, _ error) {
	seen := 0
	for rec, err := range r.History(people.Key(n)) {
		if err != nil {
			return nil, err
		}
		if seen++; seen > maxNotedVersions || len(all) == maxNotedStatuses {
			all[len(all)-1].stamp = stamp{}
			break
		}
		standing, unreadable := people.AccessStatusOf(rec)
		if unreadable != nil { // which must not prevent the erasure
			break
		}
		attributes, _ := people.Attributes{AccessStatus: standing}.Bytes() // they were just decoded
		if len(all) == 0 || !bytes.Equal(all[len(all)-1].Attributes, attributes) {
			all = append(all, notedStatus{Attributes: attributes})
		}
		all[len(all)-1].stamp = stamp{rec.Index, rec.Time}
	}
	return all, nil
}

// erasedSince returns the note of a number that was erased after _since, or nil.
func (x *exporter) erasedSince(r record.Reader, n fhir.Number) (*erasureNote, error) {
	rec, found, err := r.Get(erasureNoteKey(n))
	if err != nil || !found || !x.isNew(rec) {
		return nil, err
	}
	note, err := erasureNotes.Value(rec)
	return &note, err
}

// formerState is the state of an NHS number at _since.
type formerState struct {
	number fhir.Number
	people.AccessStatus
	// If set, into is the number that this one was merged into.
	into fhir.Number
	// later means that the Patient was created afterwards.
	later bool
	// optedOut means that an opt-out is known to have applied.
	optedOut bool
	// merged lists the numbers that may have been merged into this one.
	merged []fhir.Number
}

// stateAtSince returns the state of a number, which may have been erased since.
func (x *exporter) stateAtSince(ctx context.Context, n fhir.Number) (state formerState, err error) {
	state = formerState{number: n, AccessStatus: people.AccessStatus{Security: people.Unrestricted}}
	err = x.at(ctx, record.Subject(n), func(r record.Reader) error {
		note, err := x.erasedSince(r, n)
		if err == nil && note == nil {
			note, err = x.server.describe(r, n)
		}
		if err != nil {
			return err
		}
		state.merged = note.Merged
		state.optedOut = note.OptOut != nil && x.precedesSince(n, *note.OptOut)
		at := slices.IndexFunc(note.Statuses, func(s notedStatus) bool { return x.precedesSince(n, s.stamp) })
		state.later = at < 0 && len(note.Statuses) > 0
		if at >= 0 {
			then := record.Record{Attributes: note.Statuses[at].Attributes}
			state.into, _ = people.SupersededBy(then)
			state.AccessStatus, err = people.AccessStatusOf(then)
		}
		return err
	})
	if err != nil || state.into == "" || x.before == nil {
		return state, err
	}
	// A later merge may have an earlier time on a slow clock, but a member had not been merged.
	reader := memberReader{of: x.before.of, view: x.before.view}
	member, _, err := reader.has(ctx, n)
	if member {
		state.into = ""
	}
	return state, err
}

// precedesSince reports whether a change was made by _since. A backfill that rewrites a version gives it a new log
// index, but keeps its time.
func (x *exporter) precedesSince(n fhir.Number, s stamp) bool {
	return !x.isNew(s.version(n)) || time.UnixMicro(s.Time).Before(x.Since)
}

// survivorAtSince follows the merges that were in effect at _since.
func (x *exporter) survivorAtSince(ctx context.Context, n fhir.Number) (state formerState, err error) {
	for range people.MaxHops {
		if state, err = x.stateAtSince(ctx, n); err != nil || state.into == "" {
			break
		}
		n = state.into
	}
	return state, err
}

// patientAtSince returns a survivor, followed by the numbers that were merged into it at _since.
func (x *exporter) patientAtSince(ctx context.Context, survivor formerState) ([]formerState, error) {
	all := []formerState{survivor}
	for i := 0; i < len(all) && i <= people.MaxMerged; i++ {
		for _, n := range all[i].merged {
			state, err := x.stateAtSince(ctx, n)
			if err != nil {
				return nil, err
			}
			if state.into == all[i].number {
				all = append(all, state)
			}
		}
	}
	return all, nil
}

// mayHold reports whether the client may have received a patient by _since. If the members of that export are unknown,
// it goes by what the client was allowed to see. It cannot tell who was in a group.
func (x *exporter) mayHold(ctx context.Context, patient []formerState) (bool, error) {
	survivor := patient[0]
	if x.before != nil {
		return x.mayHaveBeenMember(ctx, survivor.number)
	}
	optedOut := x.Domain != "" && slices.ContainsFunc(patient, func(s formerState) bool { return s.optedOut })
	return x.Cohort == nil && x.lists(survivor.number) && !survivor.later && x.mayShow(survivor.AccessStatus) &&
		!optedOut, nil
}

// deleteErased lists the deletions under a number that was erased after _since, if the client may hold the person.
func (x *exporter) deleteErased(ctx context.Context, p *person) error {
	survivor, err := x.survivorAtSince(ctx, p.number)
	if err != nil {
		return err
	}
	patient, err := x.patientAtSince(ctx, survivor)
	if err != nil {
		return err
	}
	if held, err := x.mayHold(ctx, patient); err != nil || !held {
		return err
	}
	if survivor.number != p.number { // the client has the number's records, but not its Patient
		return x.deleteResources(ctx, p, func(t string) bool { return t != "Patient" && x.wants(t) })
	}
	if p.numbers, err = p.numbersUnder(ctx); err != nil { // those that the erasure has yet to reach
		return err
	}
	for _, merged := range patient[1:] {
		if !x.lists(merged.number) && !slices.Contains(p.numbers, merged.number) { // the job does not visit it
			p.numbers = append(p.numbers, merged.number)
		}
	}
	return x.deleteResources(ctx, p, x.wants)
}
