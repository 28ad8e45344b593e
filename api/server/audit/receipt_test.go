package audit_test

import (
	"reflect"
	"testing"

	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

// A receipt keeps every text exactly, however it is packed, and no receipt makes the parser panic.
func FuzzReceipt(f *testing.F) {
	for _, text := range []string{
		"", "7", "555254239107", "10.0.0.1:443", "[::1]:443", "1x1", "user-restricted",
		"60e0b220-8136-4ca5-ae46-1d97ef59d068", "60E0B220-8136-4CA5-AE46-1D97EF59D068",
		"60E0b220-8136-4CA5-AE46-1D97EF59D068", "60e0b220-8136-4ca5-ae46-1d97ef59d06x",
	} {
		f.Add(text)
	}
	log := audit.TagOf("n1@ab")
	f.Fuzz(func(t *testing.T, text string) {
		_, _, _ = audit.ParseReceipt(append(log[:], text...), log)
		if len(text) > 64 {
			return // a long text is cut
		}
		want := audit.Entry{
			Time: 1, Changes: true, User: text, Request: text, Subjects: []record.Subject{"9000000009", record.Subject(text)},
			Change: uint64(len(text)%2) * 0x0102030405060708, // 0.10 wrote no number
		}
		receipt := audit.NewReceipt(log, &want, want.Subjects)
		got, found, err := audit.ParseReceipt(receipt, log)
		if err != nil || !found || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v reads back as %+v, %t, %v", want, got, found, err)
		}
		if _, found, err = audit.ParseReceipt(receipt, audit.TagOf("n1@cd")); found || err != nil {
			t.Errorf("for another log: %t, %v", found, err)
		}
	})
}
