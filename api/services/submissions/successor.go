package submissions

import (
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/job"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// After a merger, the successor's line replaces or deletes the resource that a closed organisation has stored with the
// same identifier for the same patient. Both may have used one identifier, so a resource of the successor's own for that
// patient comes first, and no line moves a predecessor's resource to another patient.
//
// Such a line is handed to the predecessor's owner, so the resource keeps its ID and its organisation. Stamps count one
// organisation's batches, so the successor's stamp and results are in a record of their own, beside that owner.

// predecessors returns the closed organisations whose resources an organisation may correct, nearest first.
func (s *server) predecessors(ctx context.Context, organisation string) (closed []string, err error) {
	err = s.env.Store.Within(directory.MaxAge)(ctx, directory.Subject, func(r record.Reader) (err error) {
		closed, err = directory.Inherited(r, organisation, s.env.Now())
		return err
	})
	return closed, err
}

// stampKey returns the key of the record that has the stamp and the results of the line's last batch.
func (l *line) stampKey(from sender) record.Key {
	key := l.owner
	if l.predecessor != "" {
		key.Rest += "\x00" + from.organisation
	}
	return key
}

// inherit hands a line to the predecessor whose resource it concerns, if there is one. The line must have been matched.
// The choice stays the same once the line has been applied, so that its batch can be repeated.
func (s *server) inherit(ctx context.Context, l *line, predecessors []string, age time.Duration) error {
	if l.id == "" || !l.deletes && l.person == "" {
		return nil
	}
	for _, predecessor := range predecessors {
		id, key := identify(predecessor, l.system, l.value)
		theirs, err := s.readOwner(ctx, key, age)
		if err != nil {
			return err
		}
		if theirs.lastPerson() == "" {
			continue
		}
		own, err := s.readOwner(ctx, l.owner, 0)
		if err != nil {
			return err
		}
		person := l.person
		if l.deletes {
			if person, err = s.subjectOfDeletion(ctx, l, age); err != nil {
				return err
			}
		}
		if person == "" {
			if own.state == 0 && !own.waits && theirs.person != "" {
				l.id, l.verdict = "", lineResult{outcome: rejected, reason: inheritedWithoutSubject}
				return nil
			}
			continue
		}
		numbers, err := s.env.Store.Within(age).Numbers(ctx, person)
		if err != nil {
			return err
		}
		if slices.Contains(numbers, own.lastPerson()) {
			return nil
		}
		if slices.Contains(numbers, theirs.lastPerson()) {
			l.id, l.owner, l.predecessor = id, key, predecessor
			return nil
		}
	}
	return nil
}

func (s *server) readOwner(ctx context.Context, key record.Key, age time.Duration) (o owner, err error) {
	err = s.env.Store.Within(age)(ctx, key.Subject, func(r record.Reader) (err error) {
		o, _, err = owners.Get(r, key)
		return err
	})
	return o, err
}

// lastPerson returns the patient who has the resource, or had it until it was deleted, or "".
func (o *owner) lastPerson() fhir.Number {
	if o.person == "" && len(o.departures) > 0 {
		return o.departures[len(o.departures)-1].person
	}
	return o.person
}

// subjectOfDeletion returns the patient that a deletion names, or "" if it has no subject that matches.
func (s *server) subjectOfDeletion(ctx context.Context, deletion *line, age time.Duration) (fhir.Number, error) {
	resource, err := fhir.ParseJSON(deletion.text)
	if err != nil {
		return "", err
	}
	l := &line{text: deletion.text}
	if l.takeSubject(resource) != 0 {
		return "", nil
	}
	result, err := s.find(ctx, l, age)
	if err != nil {
		return "", err
	}
	if result.Outcome != matching.Matched {
		return "", nil
	}
	return result.Person.Number, nil
}

// retryInherited stores an unmatched line that has now been matched and handed to a predecessor's owner, unless a later
// line has replaced it. ownKey is the owner under which it has waited.
func (s *server) retryInherited(ctx context.Context, l *line, ownKey record.Key, k unmatchedLine) error {
	own, err := s.readOwner(ctx, ownKey, 0)
	if err != nil {
		return err
	}
	if own.stamp != k.stamp {
		return job.ErrSuperseded
	}
	c := &claim{lines: []*line{l}}
	err = s.env.Store.Update(ctx, l.owner.Subject, func(tx *txn.Tx) error {
		last, _, err := owners.Get(tx, l.stampKey(k.from))
		if err != nil {
			return err
		}
		if c.owner, _, err = owners.Get(tx, l.owner); err != nil {
			return err
		}
		if last.stamp <= k.stamp && c.owner.setState(l.person, l.content) {
			owners.Put(tx, l.owner, c.owner)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.settle(ctx, []*claim{c}, k.from)
}
