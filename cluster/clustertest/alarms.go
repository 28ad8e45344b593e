package clustertest

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Tables for the timer tests. An alarm's body is a list of delays in seconds. Each firing consumes the first and
// appends a line to the subject's log.
const (
	Alarms   record.Table = 200
	AlarmLog record.Table = 201
)

// AlarmKey returns the key of one of a subject's alarms.
func AlarmKey(subject record.Subject, rest string) record.Key {
	return record.Key{Subject: subject, Table: Alarms, Rest: rest}
}

// SetAlarm writes an alarm that fires after the first wait, and again after each of the
// others.
func SetAlarm(t testing.TB, n *cluster.Node, key record.Key, waits ...string) {
	t.Helper()
	Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, _, err := v.Get(key)
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: old.Version}},
			Writes: []record.Write{AlarmWrite(key, old.Version+1, n.Now(), waits)},
		}, err
	})
}

// AlarmWrite returns the write of an alarm that is due after the first wait, or never if there is none.
func AlarmWrite(key record.Key, version uint64, now time.Time, waits []string) record.Write {
	w := record.Write{Key: key, Version: version, Body: []byte(strings.Join(waits, " "))}
	if len(waits) > 0 {
		seconds, _ := strconv.ParseFloat(waits[0], 64)
		w.Postings = []record.Posting{record.Due(now.Add(time.Duration(seconds * float64(time.Second))))}
	}
	return w
}

// Ring is the TimerFunc for alarms.
func Ring(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
	old, found, err := v.Get(key)
	if err != nil || !found {
		return record.Mutation{}, errors.Join(err, errors.New("the alarm does not exist"))
	}
	waits := strings.Fields(string(old.Body))
	return record.Mutation{
		Writes:  []record.Write{AlarmWrite(key, old.Version+1, now, waits[1:])},
		Appends: []record.Append{{Key: record.Key{Subject: key.Subject, Table: AlarmLog}, Body: fmt.Appendf(nil, "%s %d", key.Rest, old.Version)}},
	}, nil
}

// WithAlarms makes a node fire alarms.
func WithAlarms(c *cluster.Config) { c.Timers = map[record.Table]jobapi.TimerFunc{Alarms: Ring} }

// FiredAlarms returns the subject's log.
func FiredAlarms(t testing.TB, n *cluster.Node, subject record.Subject) (lines []string) {
	t.Helper()
	var v *cluster.View
	Until(t, "a leader", func() (read bool) {
		var err error
		if v, err = n.View(t.Context(), subject, base.Freshness{}); err != nil && !errors.Is(err, base.ErrUnavailable) {
			t.Fatal(err)
		}
		return err == nil // an election can outlast a read under the race detector
	})
	defer v.Close()
	for r, err := range v.Scan(subject, AlarmLog) {
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, string(r.Body))
	}
	return lines
}

// AdvanceClock moves the cluster's clock forward, and waits for the timers that become due.
func AdvanceClock(t testing.TB, n *cluster.Node, by time.Duration) {
	t.Helper()
	if err := n.AdvanceClock(t.Context(), by); err != nil {
		t.Fatal(err)
	}
}
