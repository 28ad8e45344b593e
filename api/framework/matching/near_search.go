package matching

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/index"
	"vertebra/storage/record"
)

// NearSearch finds near matches with one scan of each postcode. A node of the previous release does not know its
// queries, so it must wait for versions.Release11.
type NearSearch struct {
	Index Index
	// Search runs a query. It sets TooMany, with or without an error, if the query has too many candidates.
	Search func(context.Context, *index.Query) (service.SearchResult, error)
	// Now decides which addresses have ended.
	Now time.Time
}

// Find returns the Patients of at most limit near matches of a person. It leaves out the surviving numbers in known.
func (s NearSearch) Find(ctx context.Context, person Resident, known []fhir.Number, limit int) ([]record.Record, error) {
	if _, full := fhir.ParseDay(person.Birth); !full || person.Restricted {
		return nil, nil
	}
	var all []record.Record
	for _, postcode := range person.Postcodes {
		person.Postcodes = []string{postcode}
		found, err := s.findAtPostcode(ctx, person, known, limit-len(all))
		if err != nil {
			return nil, err
		}
		for _, patient := range found {
			all, known = append(all, patient), append(slices.Clip(known), fhir.Number(patient.Key.Subject))
		}
	}
	return all, nil
}

// findAtPostcode is Find for a person with one postcode.
func (s NearSearch) findAtPostcode(ctx context.Context, person Resident, known []fhir.Number,
	limit int) (near []record.Record, _ error) {
	found, err := s.Search(ctx, s.Index.Near(person))
	if found.TooMany {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(found.Matches, func(a, b index.Match) int { return cmp.Compare(a.Subject, b.Subject) })
	for _, match := range found.Matches {
		if len(near) == limit || slices.Contains(known, fhir.Number(match.Subject)) {
			continue
		}
		// The hit may come from a merged record, so the survivor is judged by its own details.
		patient, err := ReadSurvivor(ctx, found.View, fhir.Number(match.Subject))
		if err != nil {
			return nil, err
		}
		n := fhir.Number(patient.Key.Subject)
		if patient.Version == 0 || slices.Contains(known, n) {
			continue
		}
		other, err := ResidentOf(patient, s.Now)
		if err != nil {
			return nil, err
		}
		if IsNearMatch(person, other) {
			near, known = append(near, patient), append(slices.Clip(known), n)
		}
	}
	if len(near) == 0 || !found.Remote {
		return near, nil
	}

	// Each node has counted only the residents in the shards that it searched.
	residents, err := s.Search(ctx, s.Index.Residents(person.Postcodes[0]))
	if residents.TooMany {
		return nil, nil
	}
	return near, err
}

// ReadSurvivor returns a copy of the Patient that n leads to. Its version is 0 if there is none.
func ReadSurvivor(ctx context.Context, look people.ViewFunc, n fhir.Number) (patient record.Record, _ error) {
	holder, err := look.Survivor(ctx, n)
	if errors.Is(err, people.ErrCircle) {
		return patient, nil
	}
	if err != nil {
		return patient, err
	}
	err = look(ctx, record.Subject(holder.Number), func(r record.Reader) (err error) {
		key := people.Key(holder.Number)
		patient, _, err = r.Get(key)
		patient.Key, patient.Attributes, patient.Body = key, bytes.Clone(patient.Attributes), bytes.Clone(patient.Body)
		return err
	})
	return patient, err
}
