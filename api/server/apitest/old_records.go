package apitest

import (
	"slices"

	"vertebra/storage/record"
)

// Without returns a function that removes the writes to some tables from a mutation, so that a test can store the
// records of a release that lacked those tables.
func Without(tables ...record.Table) func(*record.Mutation) {
	return func(m *record.Mutation) {
		m.Writes = slices.DeleteFunc(m.Writes, func(w record.Write) bool { return slices.Contains(tables, w.Key.Table) })
	}
}
