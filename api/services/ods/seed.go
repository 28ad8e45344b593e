package ods

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// fixtures are the fictitious organisations of the sandbox's examples.
var fixtures = []directory.Details{
	{Code: "A83008", Name: "ASHMERE HEALTH CENTRE", PrimaryRole: directory.RoleCostCentre, OtherRole: directory.RolePractice},
	{Code: "Y12345", Name: "LARKSPUR SURGERY", PrimaryRole: directory.RoleCostCentre, OtherRole: directory.RolePractice},
	{Code: "RR8", Name: "ASHMERE HOSPITALS NHS TRUST", PrimaryRole: directory.RoleTrust},
	{Code: "VNE51", Name: "MARKET STREET PHARMACY", PrimaryRole: directory.RolePharmacy},
}

// fixtureAreas holds rough positions of some city centres.
const fixtureAreas = "BD1,53.795,-1.753\nHX1,53.721,-1.868\nLS1,53.797,-1.548\nM1,53.478,-2.235\nYO1,53.959,-1.082\n"

// seedDirectory handles seed.directory, which is a list of files or the word "fixtures".
func (s *server) seedDirectory(seed service.Seed) (service.SeedFunc, error) {
	today := directory.Day(seed.Now)
	if seed.WantsFixtures("directory") {
		return func(ctx context.Context, update service.UpdateFunc) error {
			return update(ctx, directory.Subject, func(tx *txn.Tx) error { return s.addFixtures(tx, today) })
		}, nil
	}
	var files []struct {
		File string `json:"file"`
		CSV  string `json:"csv"`
	}
	if err := seed.Take("directory", &files); err != nil {
		return nil, err
	}
	var rows []directory.Row
	for i, file := range files {
		format, err := directory.FormatOf(file.File)
		if err != nil {
			return nil, &service.SeedError{Field: fmt.Sprintf("seed.directory[%d].file", i), Reason: err.Error()}
		}
		valid, err := validRows(format, file.CSV)
		if err != nil {
			return nil, &service.SeedError{Field: fmt.Sprintf("seed.directory[%d].csv", i), Reason: err.Error()}
		}
		rows = append(rows, valid...)
	}
	if len(areasOf(rows)) > directory.MaxAreas {
		return nil, &service.SeedError{Field: "seed.directory", Reason: tooManyAreas()}
	}
	return func(ctx context.Context, update service.UpdateFunc) error {
		for batch := range slices.Chunk(rows, directory.MaxLoadRows) {
			_, err := store(ctx, update, batch, today)
			if bad, ok := errors.AsType[*service.BadOperationError](err); ok {
				return &service.SeedError{Field: "seed.directory", Reason: bad.Reason}
			} else if err != nil {
				return service.SeedAt("seed.directory", err)
			}
		}
		return nil
	}, nil
}

// validRows parses a file, and skips bad rows.
func validRows(format directory.Format, text string) (rows []directory.Row, err error) {
	err = format.ReadFile(strings.NewReader(text), func(_ int64, row directory.Row, fault error) error {
		if fault == nil {
			rows = append(rows, row)
		}
		return nil
	})
	return rows, err
}

// addFixtures stores the fixtures whose codes are not in use. It omits the areas until every node supports them.
func (s *server) addFixtures(tx *txn.Tx, today string) error {
	postcodes, err := directory.FormatOf("postcodes")
	if err != nil {
		return err
	}
	rows, err := validRows(postcodes, fixtureAreas)
	if err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(row directory.Row) bool {
		return tx.Version(directory.AreaKey(row.Area.Code)) != 0
	})
	for _, d := range fixtures {
		if tx.Version(directory.OrganisationKey(d.Code)) == 0 {
			d.Town, d.Postcode, d.Opened = "ASHMERE", "ZZ99 4QT", "1998-04-01"
			rows = append(rows, directory.Row{Organisation: d})
		}
	}
	_, err = apply(tx, rows, today)
	return err
}
