package jobs

import (
	"iter"
	"strconv"
	"testing"

	"vertebra/storage/record"
)

// fakeQueues is a reader whose queues have the given lengths. It counts the entries that it returns.
type fakeQueues struct {
	record.Reader
	length func(slot int) int
	read   int
}

func (f *fakeQueues) Get(record.Key) (record.Record, bool, error) { return record.Record{}, true, nil }

func (f *fakeQueues) Scan(subject record.Subject, _ record.Table) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		slot, err := strconv.Atoi(string(subject))
		more := yield(record.Record{}, err) // the head
		for i := 0; more && i < f.length(slot); i++ {
			f.read++
			more = yield(record.Record{Key: record.Key{Rest: "e"}}, nil)
		}
	}
}

func TestQueueEstimate(t *testing.T) {
	q := Queue{Subject: func(slot record.Slot) record.Subject { return record.Subject(strconv.Itoa(int(slot))) }}
	nation := &fakeQueues{length: func(int) int { return 22_000 }}
	if n, err := q.estimate(nation, 0, record.Slots-1); err != nil || n != 22_000*record.Slots || nation.read > 22_000 {
		t.Errorf("estimated %d from %d entries; error %v", n, nation.read, err)
	}
	for only := 99; only <= 201; only++ {
		last := &fakeQueues{length: func(slot int) int { return map[int]int{only: 1}[slot] }}
		if n, err := q.estimate(last, 100, 200); err != nil || (n == 1) != (only >= 100 && only <= 200) {
			t.Errorf("with one entry in slot %d the estimate is %d; error %v", only, n, err)
		}
	}
}
