package bulk

import (
	"iter"
	"testing"
	"time"

	"vertebra/storage/record"
)

// history is a Reader with the readable versions of one record, newest first.
type history struct {
	record.Reader
	versions []record.Record
}

func (h history) History(record.Key) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for _, rec := range h.versions {
			if !yield(rec, nil) {
				return
			}
		}
	}
}

func TestVersionAtSince(t *testing.T) {
	t.Parallel()
	const before, after = 10, 30
	x := &exporter{order: order{Since: time.UnixMicro(20)}}
	activity := func(version uint64, at int64) record.Record {
		return record.Record{Key: record.Key{Table: record.Activities}, Version: version, Time: at}
	}
	for name, c := range map[string]struct {
		versions []record.Record
		want     uint64
		known    bool
	}{
		"unchanged":                  {[]record.Record{activity(2, before)}, 2, true},
		"changed twice":              {[]record.Record{activity(4, after), activity(3, after), activity(2, before)}, 2, true},
		"created and changed":        {[]record.Record{activity(2, after), activity(1, after)}, 0, true},
		"changed, old one collected": {[]record.Record{activity(2, after)}, 0, false},
	} {
		then, known, err := x.versionAtSince(history{versions: c.versions}, c.versions[0])
		if err != nil || then.Version != c.want || known != c.known {
			t.Errorf("%s: version %d, known = %v, error %v; want %d, %v", name, then.Version, known, err, c.want, c.known)
		}
	}
}
