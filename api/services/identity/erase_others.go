package identity

import (
	"context"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// planOthers adds what earlier merges mean for an erasure: the records that may belong to another patient, and the
// patients whom a restore must separate again.
func (s *server) planOthers(ctx context.Context, plan *erasurePlan) error {
	own := plan.op.numbers()
	all := slices.Concat(own, plan.related)
	slices.Sort(all)
	separated := map[string]string{}
	for _, n := range slices.Compact(all) {
		err := s.env.Store.View(ctx, record.Subject(n), func(r record.Reader) error {
			count, err := countUndecided(r, n, own)
			if count > 0 {
				plan.Undecided = append(plan.Undecided, undecidedRecords{string(n), count})
			}
			return err
		})
		if err != nil {
			return err
		}
		if slices.Contains(own, n) {
			continue
		}
		h, err := people.ViewFunc(s.env.Store.View).Survivor(ctx, n)
		if ignoreCircle(err) != nil {
			return err
		}
		separated[string(n)] = string(rune(h.Security.Stricter(people.Unrestricted)))
	}
	plan.op.Separated = separated
	return nil
}

// undecidedRecords counts the records from a wrong merge that await review under one NHS number.
type undecidedRecords struct {
	NHSNumber string `json:"nhsNumber"`
	Records   int    `json:"records"`
}

// countUndecided counts the undecided records in n's review list that concern a person's numbers, up to maxCounted. An
// unmerge that has yet to list its records counts as one.
func countUndecided(r record.Reader, n fhir.Number, own []fhir.Number) (count int, _ error) {
	pending, err := followUps.All(r, record.Subject(n))
	if err != nil {
		return 0, err
	}
	if slices.ContainsFunc(pending, func(f followUp) bool { return f.UnmergedFrom != "" }) {
		count++
	}
	for rec, err := range r.ScanFrom(record.Subject(n), items.ID, itemPrefix) {
		if err != nil || !strings.HasPrefix(rec.Key.Rest, itemPrefix) || count == maxCounted {
			return count, err
		}
		it, err := items.Value(rec)
		if err != nil {
			return 0, err
		}
		if it.Decision == "" && it.Number != "" && (slices.Contains(own, n) || slices.Contains(own, it.Number)) {
			count++
		}
	}
	return count, nil
}
