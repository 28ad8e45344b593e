package quality

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	childrenQueryName = "quality/children"
	// maxChildren bounds the notified births of one mother. A number with more stands in for unknown mothers.
	maxChildren = 100
)

// findNear returns the patients who may be near matches, from data that is up to age old, and sets own.mothers. It
// finds none until every node knows near matches, because an older node's check would remove them.
func (s *server) findNear(ctx context.Context, own *subject, age time.Duration) (near []fhir.Number, _ error) {
	if !s.env.Supports(versions.Release11) {
		return nil, nil
	}
	search := matching.NearSearch{Index: s.matcher.Index, Now: s.env.Now()}
	search.Search = func(ctx context.Context, q *index.Query) (service.SearchResult, error) {
		return s.env.Store.SearchWithin(ctx, age, q)
	}
	found, err := search.Find(ctx, own.resident, []fhir.Number{own.number}, maxDuplicates)
	if err != nil {
		return nil, err
	}
	for _, patient := range found {
		near = append(near, fhir.Number(patient.Key.Subject))
	}
	if own.into != "" {
		if err := s.checkAfterMerge(ctx, *own, age); err != nil {
			return nil, err
		}
	}
	siblings, err := s.findSiblings(ctx, own, age)
	return appendNew(near, siblings...), err
}

// checkAfterMerge schedules the checks for which a merged number matters. Its children may now have the same mother as
// others, and its survivor may have gained a mother.
func (s *server) checkAfterMerge(ctx context.Context, merged subject, age time.Duration) error {
	affected, err := s.childrenOf(ctx, []fhir.Number{merged.number}, age)
	if err != nil {
		return err
	}
	err = s.env.Store.Within(age)(ctx, record.Subject(merged.number), func(r record.Reader) error {
		mother, err := matching.MotherOf(r, record.Subject(merged.number))
		if mother != "" {
			affected = append(affected, merged.into)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, n := range affected {
		// Only a live patient is checked, so that merges which form a cycle cannot schedule each other for ever.
		holder, err := s.env.Store.Within(0).Survivor(ctx, n)
		if errors.Is(err, people.ErrCircle) {
			continue
		}
		if err != nil {
			return err
		}
		if err := s.update(ctx, holder.Number, (*state).requestCheck); err != nil {
			return err
		}
	}
	return nil
}

// findSiblings lists the patient under their mother, sets own.mothers, and returns her other children.
func (s *server) findSiblings(ctx context.Context, own *subject, age time.Duration) ([]fhir.Number, error) {
	named, err := s.namedMothers(ctx, own.number, own.resident, age)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(named, own.state.Mothers) {
		if err := s.update(ctx, own.number, func(mine *state) { mine.Mothers = named }); err != nil {
			return nil, err
		}
		age = 0 // of two children who are listed at once, the later must find the other
	}
	if own.mothers, err = s.allNumbers(ctx, named); err != nil {
		return nil, err
	}
	children, err := s.childrenOf(ctx, own.mothers, age)
	return slices.DeleteFunc(children, func(n fhir.Number) bool { return n == own.number }), err
}

// namedMothers returns the numbers by which the notifications under any of a patient's numbers name the mother. It
// returns none for a patient without a birth order, whom no birth can match.
func (s *server) namedMothers(ctx context.Context, n fhir.Number, child matching.Resident,
	age time.Duration) (named []fhir.Number, _ error) {
	if !child.HasBirthOrder() {
		return nil, nil
	}
	err := s.env.Store.Within(age).Each(ctx, n, func(r record.Reader, of people.Holder) error {
		mother, err := matching.MotherOf(r, record.Subject(of.Number))
		if mother != "" {
			named = appendNew(named, fhir.Number(strings.Clone(string(mother))))
		}
		return err
	})
	return named, ignoreCircle(err)
}

// allNumbers returns every NHS number of the given patients.
func (s *server) allNumbers(ctx context.Context, patients []fhir.Number) (all []fhir.Number, _ error) {
	for _, n := range patients {
		numbers, err := s.env.Store.Within(0).Numbers(ctx, n)
		if ignoreCircle(err) != nil {
			return nil, err
		}
		all = appendNew(all, numbers...)
	}
	return all, nil
}

func ignoreCircle(err error) error {
	if errors.Is(err, people.ErrCircle) {
		return nil
	}
	return err
}

// childrenOf returns the patients who are listed under the given numbers of a mother, in order.
func (s *server) childrenOf(ctx context.Context, mothers []fhir.Number, age time.Duration) (all []fhir.Number, _ error) {
	for _, mother := range mothers {
		found, err := s.env.Store.SearchWithin(ctx, age, childrenQuery(mother))
		if err != nil {
			return nil, err
		}
		if found.TooMany {
			continue
		}
		for _, match := range found.Matches {
			all = appendNew(all, fhir.Number(match.Subject))
		}
	}
	slices.Sort(all)
	return all, nil
}

func childrenQuery(mother fhir.Number) *index.Query {
	named := index.Criterion{Fields: []index.Field{fieldMother}, Op: index.Equal, Values: []string{string(mother)}}
	return &index.Query{
		Profile: profile(), Any: [][]index.Criterion{{named}}, Limit: maxChildren,
		Name: childrenQueryName, Args: []byte(mother),
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Subject: d.First(fieldChild), Score: 1}, true
		},
	}
}

// makeChildrenQuery is the index.QueryMaker of childrenQueryName.
func makeChildrenQuery(args []byte) (*index.Query, error) {
	mother, valid := fhir.ParseNumber(string(args))
	if !valid {
		return nil, fmt.Errorf("%w: invalid query arguments", txn.ErrCorrupt)
	}
	return childrenQuery(mother), nil
}

// areNear reports whether two patients are a near match, by their details or as one birth.
func (s *server) areNear(ctx context.Context, own subject, other fhir.Number) (bool, error) {
	theirs, err := s.readSubject(ctx, other, 0)
	if err != nil {
		return false, err
	}
	if matching.IsNearMatch(own.resident, theirs.resident) {
		return s.env.Supports(versions.Release11), nil
	}
	if len(own.mothers) == 0 || !matching.IsSameBirth(own.resident, theirs.resident) {
		return false, nil
	}
	named, err := s.namedMothers(ctx, other, theirs.resident, 0)
	return slices.ContainsFunc(named, func(n fhir.Number) bool { return slices.Contains(own.mothers, n) }), err
}

// AddDuplicates adds to the possible duplicates of the transaction's patient, and schedules no check. The caller must
// add the patient to those of each other one.
func AddDuplicates(tx *txn.Tx, others []fhir.Number, now time.Time) error {
	s, patient, err := currentState(tx, fhir.Number(tx.Subject()))
	if err != nil {
		return err
	}
	if patient.Version == 0 {
		return nil
	}
	all := appendNew(s.Duplicates, others...)
	s.setDuplicates(all[:min(len(all), maxDuplicates)], today(now))
	return s.write(tx, now, false, patient.Version)
}

// backfillNearMatches queues a check of each patient for whom an earlier release did not look for near matches.
func backfillNearMatches(of record.Record) (record.Subject, txn.Func) {
	then := time.UnixMicro(of.Time)
	r, err := matching.ResidentOf(of, then)
	mayBeNear := len(r.Postcodes) > 0 && !r.Restricted || r.HasBirthOrder()
	if err != nil || r.Birth == "" || !mayBeNear {
		return "", nil
	}
	return of.Key.Subject, func(tx *txn.Tx) error { return enqueue(tx, tx.Subject(), then) }
}
