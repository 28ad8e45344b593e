package submissions

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// researchCode is the purpose of use "healthcare research" in purposeSystem.
	purposeSystem, researchCode = hl7CodeSystems + "v3-ActReason", "HRESCH"
	// erasureBatch is the number of records that one run of an erasure deletes under each NHS number.
	erasureBatch = 256
)

// isResearchOnly reports whether research is the only purpose of use among a resource's security labels.
func isResearchOnly(resource []byte) bool {
	if !bytes.Contains(resource, []byte(researchCode)) {
		return false
	}
	purposes := gjson.GetBytes(resource, `meta.security.#(system=="`+purposeSystem+`")#.code`).Array()
	return len(purposes) > 0 && !slices.ContainsFunc(purposes, func(p gjson.Result) bool { return p.Str != researchCode })
}

// Research erases research-only records when their patient opts out.
//
// A patient's records may be too many for one transaction, and may be under several NHS numbers. Any transaction that
// could leave such a record with a patient who has opted out therefore schedules an erasure: an opt-out, a merge, and
// the storing of a record. The erasure deletes batches until none is left. Activities keep no history, so the
// storage layer then collects all their versions.
type Research struct {
	// OptedOut reports whether an NHS number has a national data opt-out.
	OptedOut func(record.Reader, fhir.Number) (bool, error)
	// IsOptOut reports whether a write stores such an opt-out.
	IsOptOut func(record.Write) bool
}

// erasure is a scheduled erasure.
type erasure struct {
	// OptedOut is the time of the latest opt-out, or zero. Older records are erased even if it has since been withdrawn.
	OptedOut time.Time `json:"optedOut,omitzero"`
}

var erasures = txn.Table[erasure]{ID: record.ResearchErasures}

// schedule is the OnMutation hook.
func (c Research) schedule(tx *txn.Tx, _ []people.Change, now time.Time) error {
	for _, w := range tx.Pending().Writes {
		switch needed, err := c.needsErasure(tx, w); {
		case err != nil:
			return err
		case needed:
			key := erasures.Key(w.Key.Subject, "")
			e, version, err := erasures.Get(tx, key)
			if c.IsOptOut(w) {
				e.OptedOut = now
			}
			// Versions do not restart after a deletion, so that a late run of an earlier erasure cannot end this one.
			erasures.BlindPut(tx, key, max(version+1, uint64(now.UnixMicro())), e, record.Due(now))
			return err
		}
	}
	return nil
}

func (c Research) needsErasure(tx *txn.Tx, w record.Write) (bool, error) {
	switch {
	case w.Key.Table == record.Demographics:
		_, merges := people.SupersededBy(record.Record{Attributes: w.Attributes})
		return merges, nil
	case w.Key.Table != record.Activities || !isResearchOnly(w.Body):
		return c.IsOptOut(w), nil
	}
	n := fhir.Number(w.Key.Subject)
	optedOut, err := c.OptedOut(tx, n)
	h, holderErr := people.HolderOf(tx, n)
	merged, listErr := people.MergeListOf(tx, n)
	return optedOut || h.Into != "" || len(merged.Numbers) > 0, cmp.Or(err, holderErr, listErr)
}

// hasOptedOut checks all of a patient's NHS numbers, and returns them. For a cycle of merges it returns those it reached.
func (c Research) hasOptedOut(ctx context.Context, view people.ViewFunc,
	n fhir.Number) (optedOut bool, numbers []fhir.Number, err error) {
	err = view.Each(ctx, n, func(r record.Reader, h people.Holder) error {
		here, err := c.OptedOut(r, h.Number)
		optedOut, numbers = optedOut || here, append(numbers, h.Number)
		return err
	})
	if errors.Is(err, people.ErrCircle) {
		err = nil
	}
	return optedOut, numbers, err
}

// rejectIfOptedOut rejects a matched research-only line about a patient who has opted out.
func (s *server) rejectIfOptedOut(ctx context.Context, l *line, age time.Duration) error {
	if l.person == "" || !isResearchOnly(l.text) {
		return nil
	}
	optedOut, _, err := s.research.hasOptedOut(ctx, s.env.Store.Within(age), l.person)
	if optedOut {
		l.id, l.person, l.verdict = "", "", lineResult{outcome: rejected, reason: patientOptedOut}
	}
	return err
}

// runErasure is the task of a scheduled erasure.
func (s *server) runErasure(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	e, version, err := erasures.Get(r, key)
	return func(ctx context.Context) service.Timer {
		more, err := s.erase(ctx, fhir.Number(key.Subject), e)
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			latest, latestVersion, readErr := erasures.Get(tx, key)
			if more || latestVersion != version {
				erasures.Put(tx, key, latest, record.Due(now))
			} else {
				tx.Delete(key)
			}
			return cmp.Or(err, readErr)
		}
	}, err
}

// erase deletes one batch under each of a patient's numbers, and reports whether any records may remain.
func (s *server) erase(ctx context.Context, patient fhir.Number, e erasure) (more bool, err error) {
	optedOut, numbers, err := s.research.hasOptedOut(ctx, s.env.Store.View, patient)
	if err != nil || !optedOut && e.OptedOut.IsZero() {
		return false, err
	}
	for _, n := range numbers {
		var unlinks, deletions updateBatch
		count := 0
		err := s.env.Store.View(ctx, record.Subject(n), func(r record.Reader) error {
			for rec, err := range r.Scan(record.Subject(n), record.Activities) {
				if err != nil || count == erasureBatch {
					return err
				}
				if isResearchOnly(rec.Body) && (optedOut || rec.Time <= e.OptedOut.UnixMicro()) {
					planErasure(rec, &unlinks, &deletions)
					count++
				}
			}
			return nil
		})
		if err == nil && count > 0 {
			err = s.env.Server.AuditErasure(record.Subject(n), count)
		}
		// Owners come first, because only the record leads to its owner.
		for _, batch := range []updateBatch{unlinks, deletions} {
			if err == nil && count > 0 {
				err = s.env.Store.UpdateMany(ctx, batch.updates)
			}
		}
		if err != nil {
			return false, err
		}
		more = more || count == erasureBatch
	}
	return more, nil
}

// identifierOf returns the arguments of identify for a stored resource.
func identifierOf(rec record.Record) (organisation, system, value string) {
	_, organisation, _ = strings.Cut(string(rec.Attributes), "\x00")
	identifier := gjson.GetBytes(rec.Body, "identifier.0")
	return organisation, strings.TrimSpace(identifier.Get("system").Str), strings.TrimSpace(identifier.Get("value").Str)
}

// planErasure adds the steps that remove the patient from a record's owner, and delete the record. Neither has an effect
// if the provider has replaced the record meanwhile.
func planErasure(rec record.Record, unlinks, deletions *updateBatch) {
	id, key := identify(identifierOf(rec))
	patient, state := fhir.Number(strings.Clone(string(rec.Key.Subject))), rec.Version
	unlinks.add(key.Subject, 0, func(tx *txn.Tx) error {
		o, _, err := owners.Get(tx, key)
		if err == nil && o.state == state {
			o.state, o.person, o.content = state+1, "", content{}
			o.departures = slices.DeleteFunc(o.departures, func(d departure) bool { return d.person == patient })
			owners.Put(tx, key, o)
		}
		return err
	})
	deletions.add(record.Subject(patient), 0, func(tx *txn.Tx) error {
		if key := (record.Key{Subject: tx.Subject(), Table: record.Activities, Rest: id}); tx.Version(key) == state {
			tx.Delete(key)
			fence := record.Key{Subject: tx.Subject(), Table: record.ActivityOwners, Rest: id}
			tx.Put(record.Write{Key: fence, Version: state})
		}
		return nil
	})
}
