package ods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Limits of the directory. A code that only a succession names counts as an organisation.
const (
	maxOrganisations = 500_000
	maxSuccessions   = 2000
)

var (
	organisations = txn.Table[directory.Organisation]{ID: record.DirectoryOrganisations}
	counts        = txn.Table[int]{ID: record.DirectoryIndexes}
)

// countKey returns the key of the number of organisations. Every change rewrites it, which invalidates the catalogues.
func countKey() record.Key { return directory.IndexKey("organisations") }

// load is the admin call that stores one batch of rows.
func (s *server) load(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var rows []directory.Row
	if err := service.DecodeOperation(body, &rows); err != nil {
		return nil, err
	}
	if len(rows) > directory.MaxLoadRows {
		return nil, &service.BadOperationError{Reason: fmt.Sprintf("more than %d rows", directory.MaxLoadRows)}
	}
	for i, row := range rows {
		if err := row.Validate(); err != nil {
			return nil, &service.BadOperationError{Reason: fmt.Sprintf("row %d: %v", i+1, err)}
		}
	}
	return store(ctx, s.env.Store.Update, rows, directory.Day(s.env.Now()))
}

// store applies rows in one transaction, or in several if that would be too large.
func store(ctx context.Context, update service.UpdateFunc, rows []directory.Row,
	today string) (result directory.LoadResult, err error) {
	err = update(ctx, directory.Subject, func(tx *txn.Tx) (err error) {
		result.Changed, err = apply(tx, rows, today)
		return err
	})
	if errors.Is(err, record.ErrTooLarge) && len(rows) > 1 {
		var first directory.LoadResult
		if first, err = store(ctx, update, rows[:len(rows)/2], today); err == nil {
			result, err = store(ctx, update, rows[len(rows)/2:], today)
		}
		result.Changed += first.Changed
	}
	result.Unchanged = len(rows) - result.Changed
	return result, err
}

// apply writes the organisations and areas that the rows change, and returns the number of rows that had an effect.
func apply(tx *txn.Tx, rows []directory.Row, today string) (changed int, err error) {
	if changed, err = applyAreas(tx, rows); err != nil {
		return 0, err
	}
	edited := map[string]directory.Organisation{} // a transaction does not read its own writes
	for _, row := range rows {
		effect := 0
		for _, code := range [...]string{row.Organisation.Code, row.Succession.Old, row.Succession.New} {
			o, ok := edited[code]
			if !ok {
				if o, err = directory.ReadOrganisation(tx, code); err != nil {
					return 0, err
				}
			}
			if code != "" && merge(&o, row) {
				o.Code, o.Changed = code, today
				edited[code], effect = o, 1
			}
		}
		changed += effect
	}
	if len(edited) == 0 {
		return changed, nil
	}
	return changed, write(tx, edited)
}

// merge applies a row to an organisation that it names, and reports whether that changed anything.
func merge(o *directory.Organisation, row directory.Row) (changed bool) {
	if row.Organisation.Listed() {
		changed, o.Details = o.Details != row.Organisation, row.Organisation
		return changed
	}
	i, found := slices.BinarySearchFunc(o.Successions, row.Succession, func(a, b directory.Succession) int {
		return cmp.Or(cmp.Compare(a.Old, b.Old), cmp.Compare(a.New, b.New))
	})
	if !found {
		o.Successions = slices.Insert(o.Successions, i, directory.Succession{})
	}
	changed, o.Successions[i] = o.Successions[i] != row.Succession, row.Succession
	return changed
}

// write stores organisations and their new total, within the directory's limits.
func write(tx *txn.Tx, edited map[string]directory.Organisation) error {
	total, _, err := counts.Get(tx, countKey())
	if err != nil {
		return err
	}
	codes := slices.Sorted(maps.Keys(edited))
	for _, code := range codes {
		if len(edited[code].Successions) > maxSuccessions {
			return &service.BadOperationError{Reason: fmt.Sprintf("%s has more than %d successions", code, maxSuccessions)}
		}
		if organisations.Put(tx, directory.OrganisationKey(code), edited[code]) == 1 {
			total++
		}
	}
	if total > maxOrganisations {
		return &service.BadOperationError{Reason: fmt.Sprintf("the directory is limited to %d organisations", maxOrganisations)}
	}
	counts.Put(tx, countKey(), total)
	return recordChange(tx, codes)
}
