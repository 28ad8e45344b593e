package alias_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

var thing = alias.Name{Kind: "thing", ID: "7"}

// place runs a placement to its end.
func (w *world) place(t *testing.T, m alias.CreateSpec) (*record.Outcome, error) {
	t.Helper()
	p, err := alias.NewPlacement(m, w.random, w.now)
	if err != nil {
		t.Fatal(err)
	}
	w.run(p)
	if !p.Ended() {
		t.Fatal("it has not ended")
	}
	return p.Result()
}

// TestRetry checks that a retry gets the original outcome and leaves nothing behind.
func TestRetry(t *testing.T) {
	w, request := newWorld(1), record.RequestID{1}
	m := making(thing, people[0], request)
	if _, err := w.place(t, m); err != nil {
		t.Fatal(err)
	}
	if replay, err := w.place(t, m); err != nil || replay == nil {
		t.Errorf("again: %v, %v", replay, err)
	}
	w.run(&removal{name: thing})
	replay, err := w.place(t, m)
	if _, left, _ := alias.Locate(w, thing); err != nil || replay == nil || left {
		t.Errorf("after it was deleted: %v, %v, an alias %t", replay, err, left)
	}
}

// TestCreateErrorLeavesNoAlias checks that an error from the service ends the placement and leaves no alias.
func TestCreateErrorLeavesNoAlias(t *testing.T) {
	w, m, no := newWorld(1), making(thing, people[0], record.RequestID{}), errors.New("no")
	m.Create = func(*txn.Tx, alias.Name, alias.Attempt) error { return no }
	_, err := w.place(t, m)
	if !errors.Is(err, no) {
		t.Errorf("ended with %v", err)
	}
	if _, left, _ := alias.Locate(w, thing); left {
		t.Error("an alias is left")
	}
}

// TestGeneratedIDs checks that a generated ID takes one transaction, and is replaced a bounded number of times if it is in
// use.
func TestGeneratedIDs(t *testing.T) {
	w, drawn := newWorld(1), 0
	home := func() (n alias.Name, err error) {
		for n.Kind = "thing"; ; drawn++ {
			n.ID = strconv.Itoa(drawn / 2)
			if n.InSlotOf(people[0]) { // each twice
				drawn++
				return n, nil
			}
		}
	}
	for range 2 {
		m := making(alias.Name{}, people[0], record.RequestID{})
		m.NewID = home
		if _, err := w.place(t, m); err != nil {
			t.Fatal(err)
		}
	}
	if len(w.Records) != 4 || len(w.Outcomes) != 2 {
		t.Errorf("%d records in %d decisions", len(w.Records), len(w.Outcomes))
	}
	m := making(alias.Name{}, people[0], record.RequestID{})
	m.NewID = func() (alias.Name, error) { drawn = 0; return home() }
	if _, err := w.place(t, m); !errors.Is(err, alias.ErrContended) {
		t.Errorf("only one id: %v", err)
	}
}

// TestTakeoverLimit checks that repeated takeovers of an ID are eventually rejected, and allowed again a day later.
func TestTakeoverLimit(t *testing.T) {
	w := newWorld(1)
	takeOver := func() (err error) {
		p, err := alias.NewPlacement(making(thing, people[0], record.RequestID{}), w.random, w.now)
		if err != nil {
			t.Fatal(err)
		}
		before := w.attempt(t)
		for w.attempt(t) == before { // crash as soon as the alias is claimed
			step, more := p.Next(w.now)
			if !more {
				_, err := p.Result()
				return err
			}
			w.now = w.now.Add(step.Wait)
			p.OnResult(w.decide(step))
		}
		return nil
	}
	var err error
	n := 0
	for ; err == nil && n < 1000; n++ {
		err = takeOver()
	}
	if !errors.Is(err, alias.ErrTooManyRefusals) || n < 200 {
		t.Errorf("after %d: %v", n, err)
	}
	w.now = w.now.Add(48 * alias.Hold * 1200)
	if err := takeOver(); err != nil {
		t.Errorf("later: %v", err)
	}
}

// attempt returns the attempt that holds the alias.
func (w *world) attempt(t *testing.T) alias.Attempt {
	t.Helper()
	a, _, err := alias.Locate(w, thing)
	if err != nil {
		t.Fatal(err)
	}
	return a.Attempt
}

// TestCorrupt checks that a corrupt record gives an error that does not identify the patient.
func TestCorrupt(t *testing.T) {
	for _, table := range []record.Table{record.Aliases, record.AliasFences} {
		w := newWorld(1)
		key := record.Key{Subject: thing.Subject(), Table: table}
		if table == record.AliasFences {
			key.Subject, key.Rest = people[0], string(thing.Subject())
		}
		w.Records[key] = record.Record{Key: key, Version: 1, Body: []byte("x")}
		_, err := w.place(t, making(thing, people[0], record.RequestID{}))
		if !errors.Is(err, alias.ErrCorrupt) || strings.Contains(err.Error(), string(people[0])) {
			t.Errorf("table %d: %v", table, err)
		}
	}
}

// TestJoin checks that a new ID in the patient's shard takes one transaction, or two if the hint is wrong, and that
// both results behave the same after a split.
func TestJoin(t *testing.T) {
	for _, c := range []struct {
		hint, oneShard bool
		mutations      uint64
	}{{true, true, 1}, {true, false, 2}, {false, true, 2}} {
		w := newWorld(1)
		w.OneShard = c.oneShard
		place := func(m alias.CreateSpec) error {
			p, err := alias.NewPlacement(m, w.random, w.now)
			if err != nil {
				t.Fatal(err)
			}
			p.Join(func(_, _ record.Subject) bool { return c.hint })
			w.run(p)
			_, err = p.Result()
			return err
		}
		if err := place(making(thing, people[0], record.RequestID{})); err != nil || w.Index != c.mutations {
			t.Errorf("%+v: %d mutations, %v", c, w.Index, err)
		}
		faulty := making(thing, people[1], record.RequestID{})
		faulty.Create = func(*txn.Tx, alias.Name, alias.Attempt) error {
			return errors.New("no")
		}
		if taken, ok := errors.AsType[*alias.TakenError](place(faulty)); !ok || taken.Person != people[0] {
			t.Errorf("%+v: the id is not reported as taken", c)
		}
		w.OneShard = false
		w.run(&removal{name: thing})
		if len(w.Records) != 0 {
			t.Errorf("%+v: %d records are left", c, len(w.Records))
		}
	}
}
