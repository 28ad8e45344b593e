package archive_test

import (
	"reflect"
	"testing"

	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/storage/record"
)

func TestReceiptsAreJoinedToEntriesByNumber(t *testing.T) {
	type entries = []audit.Entry
	numbered := func(at int64, change uint64, patients ...record.Subject) audit.Entry {
		return audit.Entry{Time: at, Change: change, Application: "a", Subjects: patients}
	}
	unnumbered := func(at int64, request string) audit.Entry {
		return audit.Entry{Time: at, Application: "a", Request: request}
	}
	for name, c := range map[string]struct{ logged, receipts, want entries }{
		"the entry has arrived": {entries{numbered(2, 7)}, entries{numbered(1, 7)}, nil},
		"a later one is alike":  {entries{numbered(2, 8)}, entries{numbered(1, 7)}, entries{numbered(1, 7)}},
		"two changes look the same": {
			nil, entries{numbered(1, 7, "p"), numbered(1, 8, "p")}, entries{numbered(1, 7, "p"), numbered(1, 8, "p")},
		},
		"one change has several receipts": {
			nil, entries{numbered(1, 7), numbered(1, 7, "p"), numbered(2, 7, "p", "q")}, entries{numbered(1, 7, "p", "q")},
		},
		"it has been recovered before": {
			entries{numbered(1, 7, "p", "q")}, entries{numbered(1, 7, "p"), numbered(2, 7, "q")}, nil,
		},
		"part of a batch has arrived": {
			entries{numbered(2, 7, "p")}, entries{numbered(1, 7, "p", "q")}, entries{numbered(1, 7, "q")},
		},
		"0.10's entry has arrived": {entries{unnumbered(2, "r")}, entries{unnumbered(1, "r")}, nil},
		"0.10 has other entries": {
			entries{unnumbered(1, "r"), unnumbered(3, "s"), numbered(3, 7)},
			entries{unnumbered(2, "r"), unnumbered(2, "")}, entries{unnumbered(2, "r"), unnumbered(2, "")},
		},
	} {
		if got := archive.Missing(c.logged, c.receipts); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
