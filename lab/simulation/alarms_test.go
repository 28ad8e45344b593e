package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// alarms is a workload with its own service, because the timers of the real services take days. An alarm is a record
// that falls due after a few seconds and then repeats a few times, unless it is stopped. It must fire exactly once each
// time, and never early.
type alarms struct{ Alarms []alarmHistory }

// alarmTable is used by no real service.
const alarmTable record.Table = 201

// alarm is the stored record.
type alarm struct {
	First   time.Time
	Every   time.Duration
	Times   int
	Stopped bool
	// The timer returns errors until Fails.
	Fails time.Time
	Rang  []time.Time
}

// alarmHistory holds an alarm after the client's last change, and at the end of the run.
type alarmHistory struct{ Set, End alarm }

// next returns the next due time, and false if there is none.
func (a alarm) next() (time.Time, bool) {
	return a.First.Add(time.Duration(len(a.Rang)) * a.Every), !a.Stopped && len(a.Rang) < a.Times
}

// changeAlarm returns the mutation that changes an alarm.
func changeAlarm(v record.Reader, key record.Key, change func(*alarm)) (m record.Mutation, err error) {
	var a alarm
	old, found, err := v.Get(key)
	if found && err == nil {
		err = json.Unmarshal(old.Body, &a)
	}
	if err != nil {
		return m, err
	}
	change(&a)
	write := record.Write{Key: key, Version: old.Version + 1}
	if due, is := a.next(); is {
		write.Postings = []record.Posting{record.Due(due)}
	}
	write.Body, err = json.Marshal(a)
	return record.Mutation{Reads: []record.Read{{Key: key, Version: old.Version}}, Writes: []record.Write{write}}, err
}

// ring is the timer function. It relies on the cluster to apply it exactly once per due time.
func ring(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
	fails := false
	m, err := changeAlarm(v, key, func(a *alarm) { a.Rang, fails = append(a.Rang, now), now.Before(a.Fails) })
	m.Reads = nil
	if fails {
		return record.Mutation{}, errors.New("the alarm cannot ring yet")
	}
	return m, err
}

func (all *alarms) work(w *world, ready func()) {
	c := w.client("alarms", http.Header{})
	defer c.Close()
	keyOf := func(i int) record.Key {
		return record.Key{Subject: record.Subject(fmt.Sprint("alarm/", i)), Table: alarmTable}
	}
	read := func(ctx context.Context, node *cluster.Node, i int, into *alarm) error {
		view, err := node.View(ctx, keyOf(i).Subject, base.Freshness{})
		if err != nil {
			return err
		}
		defer view.Close()
		found, _, err := view.Get(keyOf(i))
		*into = alarm{}
		return errors.Join(err, json.Unmarshal(found.Body, into))
	}
	set := func(i int, nth byte, change func(*alarm)) bool {
		return c.until("an alarm is set", func(m *machine) error {
			return m.ask(func(ctx context.Context, node *cluster.Node) error {
				_, err := node.Update(ctx, keyOf(i).Subject, record.RequestID{1, nth}, func(v record.Reader) (record.Mutation, error) {
					m, err := changeAlarm(v, keyOf(i), change)
					m.Request, m.Outcome = record.RequestID{1, nth}, record.Outcome{Status: http.StatusOK, Subject: keyOf(i).Subject}
					return m, err
				})
				if err != nil {
					return err
				}
				return read(ctx, node, i, &all.Alarms[i].Set)
			})
		})
	}
	ready()
	for ok := true; ok && c.rest(15*time.Second); {
		i := len(all.Alarms)
		all.Alarms = append(all.Alarms, alarmHistory{})
		wait := oneOf(c.rng, -upTo(c.rng, time.Minute), upTo(c.rng, time.Second), upTo(c.rng, 30*time.Second))
		wanted := alarm{First: time.Now().Add(wait), Every: time.Millisecond + upTo(c.rng, 10*time.Second), Times: 1 + c.rng.IntN(3)}
		if c.rng.IntN(6) == 0 {
			wanted.Fails = wanted.First.Add(upTo(c.rng, 5*time.Second))
		}
		if ok = set(i, 0, func(a *alarm) { *a = wanted }); ok && c.rng.IntN(3) == 0 {
			w.sleep(time.Until(wanted.First) - 5*time.Millisecond + upTo(c.rng, 6*time.Millisecond)) // just as it fires
			ok = set(i, 1, func(a *alarm) { a.Stopped = true })
		}
	}
	for i := range all.Alarms {
		end := &all.Alarms[i].End
		rung := c.until("an alarm has rung", func(m *machine) error {
			err := m.ask(func(ctx context.Context, node *cluster.Node) error { return read(ctx, node, i, end) })
			if due, is := end.next(); err == nil && is {
				return fmt.Errorf("alarm %d is due at %v", i, due.Sub(today))
			}
			return err
		})
		if !rung {
			all.Alarms = all.Alarms[:i]
			return
		}
	}
}

func (all *alarms) check(v *verdict) {
	for i, h := range all.Alarms {
		v.checked += 1 + len(h.End.Rang)
		want := h.Set.Times
		if h.Set.Stopped {
			want = len(h.Set.Rang)
		}
		if len(h.End.Rang) != want || h.End.Stopped != h.Set.Stopped {
			v.report("timer not once", "alarm %d was %+v, and ended as %+v", i, h.Set, h.End)
		}
		for nth, at := range h.End.Rang {
			if early := h.Set.First.Add(time.Duration(nth) * h.Set.Every).Sub(at); early >= time.Microsecond { // the resolution of due times
				v.report("timer early", "alarm %d rang %v early", i, early)
			}
		}
	}
}
