package candidates

import (
	"slices"

	"vertebra/storage"
	"vertebra/storage/record"
)

// own records a matching subject for a query that has a SubjectCheck.
func (s *Search) own(view *storage.View, subject record.Subject) {
	if s.owners == nil {
		s.owners = map[record.Subject]*storage.View{}
	}
	s.owners[subject] = view
	s.noteHit(subject)
}

// checkOwners converts the recorded subjects to matches with the query's SubjectCheck.
func (s *Search) checkOwners() error {
	if len(s.owners) == 0 {
		return nil
	}
	owner, byView := s.query.SubjectCheck, map[*storage.View][]record.Subject{}
	for subject, view := range s.owners {
		byView[view] = append(byView[view], subject)
	}
	s.owners = nil
	for i, view := range s.source.Views {
		subjects := byView[view]
		if len(subjects) == 0 {
			continue
		}
		slices.Sort(subjects)
		read := subjects
		whole, err := s.source.Backfilled(i, owner.Backfill)
		if whole {
			read, err = posted(view, owner.ExceptionField, subjects)
		}
		if err != nil {
			return err
		}
		for _, subject := range subjects {
			var own record.Record
			if len(read) > 0 && read[0] == subject {
				if own, _, err = view.Get(record.Key{Subject: subject, Table: record.Table(owner.Table)}); err == nil {
					err = s.ctx.Err()
				}
				read = read[1:]
				if err != nil {
					return err
				}
			}
			m := owner.Match(string(subject), own.Attributes)
			s.scores[m.Subject] = max(s.scores[m.Subject], m.Score)
		}
	}
	return nil
}

// posted returns the subjects that occur as values in a field's posting list. subjects must be sorted. The number of
// seeks is proportional to the shorter list.
func posted(view *storage.View, field uint16, subjects []record.Subject) (found []record.Subject, err error) {
	for len(subjects) > 0 {
		passed := len(subjects)
		for next, err := range view.Postings(field, []byte(subjects[0]), nil) {
			if err != nil {
				return nil, err
			}
			var is bool
			if passed, is = slices.BinarySearch(subjects, record.Subject(next.Value)); is {
				found, passed = append(found, subjects[passed]), passed+1
			}
			break
		}
		subjects = subjects[passed:]
	}
	return found, nil
}
