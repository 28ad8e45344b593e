package ods

import (
	"fmt"
	"iter"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/txn"
	"vertebra/lab/property"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// scanCounter counts the scans of a reader.
type scanCounter struct {
	record.Reader
	scans int
}

func (c *scanCounter) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	c.scans++
	return c.Reader.Scan(subject, table)
}

// A catalogue that follows changes equals a new one. It reads the directory again only if an earlier release wrote.
func TestCatalogueFollowsChanges(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		shard, following, unrecorded := recordtest.New(), newCatalogue(), false
		for step := range 12 {
			code, old := rapid.StringMatching(`B0[0-5]`).Draw(t, "code"), rapid.IntRange(0, 5).Draw(t, "release") == 0
			row := directory.Row{Organisation: directory.Details{Code: code, Name: fmt.Sprint(step), PrimaryRole: "RO177"}}
			m, err := txn.Rule(directory.Subject, func(tx *txn.Tx) error {
				_, err := apply(tx, []directory.Row{row}, "2026-01-01")
				return err
			})(shard)
			if err != nil {
				t.Fatal(err)
			}
			unrecorded = unrecorded || old
			if old {
				m.Writes = m.Writes[:len(m.Writes)-1]
			}
			if err := shard.Apply(m); err != nil {
				t.Fatal(err)
			}
			if rapid.Bool().Draw(t, "unsearched") {
				continue
			}
			counter, fresh := &scanCounter{Reader: shard}, newCatalogue()
			fresh.edition.version = 1 << 40 // no change leads from it
			if following.refresh(counter) != nil || fresh.refresh(shard) != nil || !reflect.DeepEqual(following.listings, fresh.listings) {
				t.Fatalf("step %d: the catalogues differ", step)
			}
			if (counter.scans > 0) != unrecorded {
				t.Fatalf("step %d: %d scans after an unrecorded change: %t", step, counter.scans, unrecorded)
			}
			unrecorded = false
		}
	})
}
