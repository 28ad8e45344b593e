package jobs

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/storage/record"
)

func TestTimerMutationMustClearOrPostponeTimer(t *testing.T) {
	fired := timer{100, timerKey("a", "")}
	dueAt := func(times ...int64) record.Write {
		w := record.Write{Key: fired.key, Version: 8}
		for _, due := range times {
			w.Postings = append(w.Postings, record.Due(time.UnixMicro(due)))
		}
		return w
	}
	for _, c := range []struct {
		name  string
		write record.Write
		want  error
	}{
		{"deleted", record.Write{Key: fired.key}, nil},
		{"cleared", dueAt(), nil},
		{"postponed", dueAt(101), nil},
		{"unchanged", dueAt(100), errStillDue},
		{"one of two postponed", dueAt(99, 101), errStillDue},
		{"another record", record.Write{Key: timerKey("b", "")}, errStillDue},
	} {
		m, err := guardTimerMutation(record.Mutation{Writes: []record.Write{c.write}}, fired, 7)
		if !errors.Is(err, c.want) || err == nil && !slices.Equal(m.Reads, []record.Read{{Key: fired.key, Version: 7}}) {
			t.Errorf("%s: %v, preconditions %v", c.name, err, m.Reads)
		}
	}
}
