package identity

import (
	"context"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Subscribers keep copies of what a read under an NHS number returned. They must learn when such a read hides more, or
// stops leading to a patient with whom it had been joined, whatever wrote the change. Every write of a Patient therefore
// passes alertSubscribers:
//
//   - If the number is not merged before or after the write, its alerts commit with the write.
//   - The rest depends on other shards, and is left to a follow-up: what a read shows across a merge, the alerts of the
//     numbers that are merged into this one, and the survivor that the number has left.
//
// An alert names only its own number, so it links no numbers of a restricted patient.

// alertTask precedes the Patient's version in the Rest of such a follow-up.
const alertTask = "alert/"

// reading is what a read under one number shows.
type reading struct {
	// If set, Into is the number that the read continues with, and the other fields do not apply.
	Into     fhir.Number     `json:"into,omitempty"`
	Security people.Security `json:"security,omitempty"`
	Invalid  bool            `json:"invalid,omitempty"`

	// number and version identify the Patient at the end of the merges. Only readUnder sets them.
	number  fhir.Number
	version uint64
}

func readingOf(s people.AccessStatus) reading {
	if into, merged := s.Status.Merge(); merged {
		return reading{Into: into}
	}
	return reading{Security: s.Security, Invalid: s.Status.State == people.Invalidated}
}

// readUnder follows the merges from n. A number that leads to no Patient is invalid.
func readUnder(ctx context.Context, store service.Store, n fhir.Number) (reading, error) {
	for range people.MaxHops {
		shown := reading{Invalid: true}
		err := store.View(ctx, record.Subject(n), func(r record.Reader) error {
			rec, found, err := r.Get(people.Key(n))
			if err != nil {
				return err
			}
			if found {
				var status people.AccessStatus
				status, err = people.AccessStatusOf(rec)
				shown = readingOf(status)
			}
			shown.number, shown.version = n, rec.Version
			return err
		})
		if err != nil {
			return reading{}, err
		}
		if shown.Into == "" {
			return shown, nil
		}
		n = shown.Into
	}
	return reading{Invalid: true}, nil
}

// readChange describes a write that may change what reads show.
type readChange struct {
	Before reading `json:"before"`
	After  reading `json:"after"`
	// Signalled lists the kinds of fact that the write itself has signalled under its number.
	Signalled []string `json:"signalled,omitempty"`
}

// alert is the set of facts that one change causes under each number.
type alert struct {
	kinds []string
	cause string
}

// alertFor compares two readings that are not merged. separated reports that they are of different patients.
func alertFor(before, after reading, separated bool) alert {
	switch {
	case after.Invalid && !before.Invalid:
		return alert{[]string{fact.NumberChange}, fact.AlertIdentity}
	case after.Invalid:
		return alert{}
	case after.Security != before.Security && before.Security != 0:
		return alert{[]string{fact.FlagsChange, fact.RecordChange}, fact.AlertRestriction}
	case separated:
		return alert{[]string{fact.RecordChange}, fact.AlertIdentity}
	}
	return alert{}
}

// emit emits the alert under a number, apart from the kinds in except.
func (a alert) emit(tx *txn.Tx, n fhir.Number, version uint64, except []string) {
	for _, kind := range a.kinds {
		if !slices.Contains(except, kind) {
			tx.Emit(fact.Fact{Kind: kind, Subject: record.Subject(n), Version: version, Detail: []byte(a.cause)}.Event())
		}
	}
}

// alertSubscribers adds the alerts of a write to its transaction. A new patient has no subscribers to alert.
func alertSubscribers(tx *txn.Tx, change *people.Change, now time.Time) error {
	n, was, is := change.Number, &change.Before, &change.After
	if was.ID == 0 {
		return nil
	}
	c := readChange{Before: readingOf(was.AccessStatus), After: readingOf(is.AccessStatus)}
	if c.Before == c.After {
		return nil
	}
	// The write's own facts reach subscribers unless they are about a restricted patient, and say nothing of that.
	passes := is.Security == people.Unrestricted || is.Security != was.Security || c.After.Invalid
	for _, e := range tx.Pending().Events {
		if e.Subject == record.Subject(n) && passes && c.After.Into == "" {
			c.Signalled = append(c.Signalled, e.Type)
		}
	}
	if c.Before.Into == "" && c.After.Into == "" {
		a := alertFor(c.Before, c.After, false)
		a.emit(tx, n, is.ID, c.Signalled)
		merged, err := people.MergeListOf(tx, n)
		if err != nil {
			return err
		}
		if len(merged.Numbers) == 0 || len(a.kinds) == 0 {
			return nil
		}
		c.Signalled = a.kinds
	}
	followUp{Alert: &c}.schedule(tx, n, alertTask+strconv.FormatUint(is.ID, 10), now)
	return nil
}

// spreadAlerts does the work of the follow-up with the given key. Its transactions store outcomes, because an operation
// and the follow-up's timer may both run it.
func (s *server) spreadAlerts(ctx context.Context, store service.Store, key record.Key, c readChange) (err error) {
	n := fhir.Number(key.Subject)
	before, after := c.Before, c.After
	after.number = n
	if before.Into != "" {
		if before, err = readUnder(ctx, store, before.Into); err != nil {
			return err
		}
	}
	if after.Into != "" {
		if after, err = readUnder(ctx, store, after.Into); err != nil {
			return err
		}
	}
	once := func(purpose string, under fhir.Number, fn txn.Func) error {
		request := service.NewRequestID(Coordinator, purpose, string(under), key.Rest, []byte(n))
		_, err := store.UpdateOnce(ctx, record.Subject(under), request, func(tx *txn.Tx) error {
			tx.SetOutcome(request, record.Outcome{Status: 200, Subject: tx.Subject()})
			return fn(tx)
		})
		return err
	}

	separated := c.Before.Into != "" && before.number != after.number
	if separated && !after.Invalid {
		if err := once("outgrow", after.number, func(tx *txn.Tx) error { return s.outgrow(tx, before.version) }); err != nil {
			return err
		}
	}
	if a := alertFor(before, after, separated); len(a.kinds) > 0 {
		numbers, err := numbersBelow(ctx, store, n)
		if err != nil {
			return err
		}
		for _, under := range numbers {
			var except []string
			if under == n {
				except = c.Signalled
			}
			err := once("alert", under, func(tx *txn.Tx) error {
				version, err := shownVersion(tx)
				a.emit(tx, under, version, except)
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	if !separated || before.Invalid {
		return nil
	}
	return once("left", before.number, s.alertSurvivor)
}

// shownVersion returns the version of the transaction's Patient, or 0 if no read shows it.
func shownVersion(tx *txn.Tx) (uint64, error) {
	n := fhir.Number(tx.Subject())
	h, err := people.HolderOf(tx, n)
	if err != nil {
		return 0, err
	}
	if h.Into != "" || h.Invalidated {
		return 0, nil
	}
	return tx.Version(people.Key(n)), nil
}

// outgrow raises the transaction's Patient above read, the version of a survivor that one of its numbers has left. The
// separation has already done that, unless the survivor changed very often meanwhile.
func (s *server) outgrow(tx *txn.Tx, read uint64) error {
	version, err := shownVersion(tx)
	if err != nil {
		return err
	}
	if version == 0 || version > read {
		return nil
	}
	_, err = s.Patients.Advance(tx, read)
	return err
}

// alertSurvivor gives a new version to a Patient that a number has left, and signals it. Subscribers may have joined the
// records of the two people.
func (s *server) alertSurvivor(tx *txn.Tx) error {
	version, err := shownVersion(tx)
	if err != nil {
		return err
	}
	if version != 0 {
		if version, err = s.Patients.Advance(tx, 0); err != nil {
			return err
		}
	}
	alert{[]string{fact.RecordChange}, fact.AlertIdentity}.emit(tx, fhir.Number(tx.Subject()), version, nil)
	return nil
}

// numbersBelow returns n, followed by the numbers whose merges lead through it.
func numbersBelow(ctx context.Context, store service.Store, n fhir.Number) ([]fhir.Number, error) {
	var all []people.Holder
	err := people.ViewFunc(store.View).Each(ctx, n, func(_ record.Reader, h people.Holder) error {
		all = append(all, h)
		return nil
	})
	below := []fhir.Number{n}
	for i := 0; i < len(below); i++ {
		for _, h := range all {
			if h.Into == below[i] && !slices.Contains(below, h.Number) {
				below = append(below, h.Number)
			}
		}
	}
	return below, ignoreCircle(err)
}
