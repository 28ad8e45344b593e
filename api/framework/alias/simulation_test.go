package alias_test

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/lab/property"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const table = record.Table(200)

// world holds a cluster's records and applies transactions serially.
type world struct {
	*recordtest.FakeShard
	now    time.Time
	random *rand.ChaCha8
}

func newWorld(seed byte) *world {
	w := &world{recordtest.New(), time.Date(2024, 5, 6, 12, 0, 0, 0, time.UTC), rand.NewChaCha8([32]byte{seed})}
	w.Strict = true
	return w
}

// apply applies a mutation, unless its request already has an outcome.
func (w *world) apply(m record.Mutation) error {
	if _, known := w.Outcomes[recordtest.Request{Slot: m.Subject.Slot(), ID: m.Request}]; known {
		return nil
	}
	return w.Apply(m)
}

// decide runs one step.
func (w *world) decide(step alias.Step) (*record.Outcome, error) {
	return w.Decide(step.Subject, step.Request, step.Rule)
}

// run runs a procedure to its end.
func (w *world) run(p alias.Procedure) {
	for {
		step, more := p.Next(w.now)
		if !more {
			return
		}
		w.now = w.now.Add(step.Wait)
		p.OnResult(w.decide(step))
	}
}

func key(person record.Subject, n alias.Name) record.Key {
	return record.Key{Subject: person, Table: table, Rest: n.ID}
}

func exists(tx *txn.Tx, n alias.Name, person record.Subject) (bool, error) {
	return tx.Version(key(person, n)) != 0, nil
}

// making describes a record whose body is its attempt.
func making(n alias.Name, person record.Subject, request record.RequestID) alias.CreateSpec {
	return alias.CreateSpec{
		Name: n, Person: person, Request: request, Exists: exists,
		Create: func(tx *txn.Tx, n alias.Name, a alias.Attempt) (err error) {
			tx.BlindWrite(record.Write{Key: key(person, n), Version: a.Version(), Body: a[:]})
			return nil
		},
	}
}

// removal looks up an ID, deletes its record and then deletes its alias.
type removal struct {
	name   alias.Name
	found  alias.Alias
	there  bool
	looked bool
	rest   alias.Procedure
}

func (d *removal) Next(now time.Time) (alias.Step, bool) {
	switch {
	case d.rest != nil:
		return d.rest.Next(now)
	case d.looked && d.found.Person == "":
		return alias.Step{}, false
	case d.looked:
		return alias.Step{Subject: d.found.Person, Func: d.remove}, true
	}
	return alias.Step{Subject: d.name.Subject(), Func: func(tx *txn.Tx) (err error) {
		d.found, _, err = alias.Locate(tx, d.name)
		return err
	}}, true
}

func (d *removal) remove(tx *txn.Tx) (err error) {
	rec, found, err := tx.Get(key(d.found.Person, d.name))
	d.there = found
	if err != nil || !found {
		return err
	}
	tx.Delete(rec.Key)
	d.found.Attempt = alias.Attempt(rec.Body)
	if d.name.InSlotOf(d.found.Person) {
		err = alias.Remove(tx, d.name, d.found.Attempt)
	}
	return err
}

func (d *removal) OnResult(replay *record.Outcome, err error) {
	switch {
	case d.rest != nil:
		d.rest.OnResult(replay, err)
	case err != nil:
		d.rest = &alias.Cleanup{}
	case !d.looked:
		d.looked = true
	case d.there:
		d.rest = alias.NewRemoval(d.name, d.found)
	default:
		d.rest = alias.NewAbandonment(d.name, d.found, exists)
	}
}

// simulation holds one ID and all operations in flight on it.
type simulation struct {
	*rapid.T
	*world
	name  alias.Name
	limbo []record.Mutation
}

// TestNeverTwoRecordsOfOneID interleaves clients that create, delete and repair one ID for several patients. A client
// may crash or lose the outcome of any step, whose proposal is then applied later or never. Shards split and merge.
// After every mutation there must be at most one record, and the alias must point to it.
func TestNeverTwoRecordsOfOneID(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := &simulation{T: t, world: newWorld(rapid.Byte().Draw(t, "seed")), name: alias.Name{Kind: "thing", ID: "7"}}
		for home, n := rapid.Bool().Draw(t, "at home"), 0; home && !s.name.InSlotOf(people[0]); n++ {
			s.name.ID = strconv.Itoa(n)
		}
		s.OneShard = rapid.Bool().Draw(t, "one shard")
		clients := make([]alias.Procedure, rapid.IntRange(2, 4).Draw(t, "clients"))
		for i := range clients {
			clients[i] = s.client()
		}
		for range 100 {
			s.act(rapid.SampledFrom(clients).Draw(t, "client"))
			s.look()
			if rapid.IntRange(0, 9).Draw(t, "split or merge") == 9 {
				s.OneShard = !s.OneShard
			}
		}
		s.settle()
	})
}

var people = []record.Subject{"9990000018", "9990000026", "9990000034"}

func (s *simulation) client() alias.Procedure {
	switch rapid.SampledFrom([]string{"make", "make", "remove", "repair"}).Draw(s.T, "what") {
	case "remove":
		return &removal{name: s.name}
	case "repair":
		return &repair{world: s.world, name: s.name}
	}
	var request record.RequestID
	if rapid.Bool().Draw(s.T, "request") {
		request[0] = byte(rapid.IntRange(1, 3).Draw(s.T, "which"))
	}
	return s.maker(rapid.SampledFrom(people).Draw(s.T, "person"), request)
}

func (s *simulation) maker(person record.Subject, request record.RequestID) *alias.Placement {
	p, err := alias.NewPlacement(making(s.name, person, request), s.random, s.now)
	if err != nil {
		s.Fatal(err)
	}
	p.Join(func(_, _ record.Subject) bool { return rapid.Bool().Draw(s.T, "hint") })
	return p
}

// repair is a reader that cleans up a dangling alias.
type repair struct {
	world *world
	name  alias.Name
	alias.Cleanup
	begun bool
}

func (r *repair) Next(now time.Time) (alias.Step, bool) {
	if found, ok, err := alias.Locate(r.world, r.name); !r.begun && err == nil && ok {
		r.begun = true
		r.Add(alias.NewAbandonment(r.name, found, exists))
	}
	return r.Cleanup.Next(now)
}

func (s *simulation) act(p alias.Procedure) {
	if len(s.limbo) > 0 && rapid.IntRange(0, 3).Draw(s.T, "late") == 0 {
		if err := s.apply(s.limbo[0]); err != nil && !errors.Is(err, recordtest.ErrCondition) && !errors.Is(err, recordtest.ErrSlots) {
			s.Fatal(err)
		}
		s.limbo = s.limbo[1:]
		return
	}
	step, more := p.Next(s.now)
	if !more {
		return
	}
	switch rapid.SampledFrom([]string{"", "", "", "", "", "later", "unknown"}).Draw(s.T, "how") {
	case "later":
		s.now = s.now.Add(alias.Hold)
	case "unknown":
		m, err := step.Rule(s)
		if err == nil && len(m.Writes) > 0 {
			s.limbo = append(s.limbo, m)
		}
		if !m.Repeatable || rapid.Bool().Draw(s.T, "give up") {
			p.OnResult(nil, errors.New("outcome unknown"))
		}
	default:
		s.now = s.now.Add(step.Wait)
		replay, err := s.decide(step)
		if errors.Is(err, recordtest.ErrCondition) || errors.Is(err, recordtest.ErrSlots) {
			s.Fatal("decided on what was just read, and refused")
		}
		p.OnResult(replay, err)
	}
}

// look checks the invariant and returns the subject of the record, or "" if there is none.
func (s *simulation) look() (person record.Subject) {
	for k := range s.Records {
		if k.Table == table && person != "" {
			s.Fatal("two records of one id")
		} else if k.Table == table {
			person = k.Subject
		}
	}
	found, ok, err := alias.Locate(s, s.name)
	if err != nil || person != "" && (!ok || found.Person != person) {
		s.Fatalf("the alias does not lead to the record: %v", err)
	}
	return person
}

// settle repairs the ID and tries to create it. The result must be accurate, and a final deletion must leave nothing
// behind.
func (s *simulation) settle() {
	s.now = s.now.Add(alias.Hold + time.Second)
	s.run(&repair{world: s.world, name: s.name})
	person := s.look()
	if _, left, _ := alias.Locate(s, s.name); left != (person != "") {
		s.Fatal("an alias dangles behind a repair")
	}
	last := s.maker(people[0], record.RequestID{})
	s.run(last)
	_, err := last.Result()
	var taken *alias.TakenError
	if person == "" && err != nil || person != "" && (!errors.As(err, &taken) || taken.Person != person) || s.look() == "" {
		s.Fatalf("the last one is told %v", err)
	}
	s.run(&removal{name: s.name})
	for k := range s.Records {
		if k.Table != record.AliasFences {
			s.Fatalf("left behind in table %d", k.Table)
		}
	}
}
