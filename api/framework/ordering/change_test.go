package ordering

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

const first, second, third fhir.Number = "9990000018", "9990000026", "9990000034"

func TestVerdictsOnAClaim(t *testing.T) {
	state := func(name, decider fhir.Number, version uint64, steps ...storedStep) number {
		return number{order: order{Decider: decider, Steps: steps}, name: name, version: version}
	}
	own, other, taken := state(first, first, 2), state(second, first, 2), state(second, second, 3)
	for name, c := range map[string]struct {
		read    []number
		known   number
		verdict claimVerdict
		update  []fhir.Number
	}{
		"an unread number":        {[]number{other}, number{}, claimUnordered, nil},
		"a single number":         {[]number{state(first, "", 0)}, number{}, claimAccepted, nil},
		"read first":              {[]number{own, other}, number{}, claimAccepted, nil},
		"read last":               {[]number{other, own}, number{}, claimPrepares, nil},
		"read before":             {[]number{other, own}, own, claimAccepted, nil},
		"changed since":           {[]number{other, own}, state(first, first, 1), claimPrepares, nil},
		"another was read before": {[]number{other, own}, other, claimPrepares, nil},
		"another decider":         {[]number{own, taken}, number{}, claimPrepares, []fhir.Number{second}},
		"a lost claim":            {[]number{own, taken}, own, claimYields, nil},
		"steps":                   {[]number{own, state(second, first, 2, storedStep{})}, own, claimFinishes, []fhir.Number{second}},
	} {
		ch := Change{numbers: c.read, known: c.known}
		if verdict, update := ch.judgeClaim(first); verdict != c.verdict || !slices.Equal(update, c.update) {
			t.Errorf("%s: %d %v, want %d %v", name, verdict, update, c.verdict, c.update)
		}
	}
}

func TestDecide(t *testing.T) {
	errRule := errors.New("rejected")
	change := func(decider fhir.Number, version uint64, steps ...Step) *Change {
		env := &service.Env{Now: time.Now}
		return &Change{Steps: steps, decider: number{name: decider, version: version}, runner: runner{env: env}}
	}
	step := countStep.Under(second, 1)
	for name, c := range map[string]struct {
		change     *Change
		under      fhir.Number
		rule, want error
		writes     int
	}{
		"no change":             {nil, first, nil, nil, 0},
		"no claim":              {change("", 0, step), "", nil, nil, 0},
		"a later merge":         {change(first, 1, step), third, nil, nil, 0},
		"an intervening change": {change(first, 1, step), first, nil, ErrRestart, 0},
		"a rejection":           {change(first, 0, step), first, errRule, errRule, 0},
		"no steps":              {change(first, 0), first, nil, nil, 0},
		"steps":                 {change(first, 0, step), first, nil, nil, 1},
	} {
		tx := txn.Begin(recordtest.New(), record.Subject(c.under))
		err := c.change.Decide(tx, func(*txn.Tx) error { return c.rule })
		if writes := len(tx.Pending().Writes); !errors.Is(err, c.want) || writes != c.writes {
			t.Errorf("%s: %d writes, %v", name, writes, err)
		}
	}
	ch := change(first, 0, Kind[func()]("").Under(second, nil))
	if ch.Decide(txn.Begin(recordtest.New(), record.Subject(first)), func(*txn.Tx) error { return nil }) == nil {
		t.Error("a step that cannot be encoded was accepted")
	}
}

type failingStore struct{ service.Store }

func (failingStore) Update(context.Context, record.Subject, txn.Func) error { return context.Canceled }

func TestClaimReportsAFailedUpdate(t *testing.T) {
	ch := Change{numbers: []number{{name: first}, {name: second}}, runner: runner{store: failingStore{}}}
	if err := ch.Claim(t.Context(), first); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// In the model, each of a patient's numbers has a count, and each change adds to them.
var counts = txn.Table[int]{ID: 200}

const countStep Kind[int] = "count"

func addCount(tx *txn.Tx, more int, _ time.Time) error {
	key := counts.Key(tx.Subject(), "")
	count, _, err := counts.Get(tx, key)
	counts.Put(tx, key, count+more)
	return err
}

// model is a store whose operations take a seeded time.
type model struct {
	service.Store
	t *testing.T
	// mu guards the other fields.
	mu     sync.Mutex
	shard  *recordtest.FakeShard
	delays map[record.Subject]*rand.Rand
	// total is what the decided changes have added.
	total int
}

func (m *model) View(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error {
	m.mu.Lock()
	rng := m.delays[subject]
	delay := time.Duration(1 + rng.Int64N(int64(time.Second)<<rng.IntN(6)))
	m.mu.Unlock()
	if err := service.Pause(ctx, delay); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return fn(m.shard)
}

func (m *model) Update(ctx context.Context, subject record.Subject, fn txn.Func) error {
	return m.View(ctx, subject, func(record.Reader) error {
		_, err := m.shard.Decide(subject, record.RequestID{}, txn.Rule(subject, fn))
		return err
	})
}

// attempt reads the numbers, and decides a change that must have seen all earlier ones exactly once.
func (m *model) attempt(ch *Change, numbers []fhir.Number, under fhir.Number) error {
	ctx, others := m.t.Context(), 0
	visit := ch.Visit(func(r record.Reader, h people.Holder) error {
		count, _, err := counts.Get(r, counts.Key(record.Subject(h.Number), ""))
		if h.Number != under {
			others += count
		}
		return err
	})
	for _, n := range numbers {
		err := m.View(ctx, record.Subject(n), func(r record.Reader) error { return visit(r, people.Holder{Number: n}) })
		if err != nil {
			return err
		}
	}
	if err := ch.Claim(ctx, under); err != nil {
		return err
	}
	return m.Update(ctx, record.Subject(under), func(tx *txn.Tx) error {
		return ch.Decide(tx, func(tx *txn.Tx) error {
			own, _, err := counts.Get(tx, counts.Key(tx.Subject(), ""))
			if own+others != m.total {
				m.t.Errorf("a change has seen %d of %d", own+others, m.total)
			}
			m.total += 1 + len(ch.Steps)
			return errors.Join(err, addCount(tx, 1, time.Time{}))
		})
	})
}

// change makes a random change as Run does, but with a seeded backoff. Some clients leave their steps undone.
func (m *model) change(rng *rand.Rand, numbers []fhir.Number) error {
	rng.Shuffle(len(numbers), func(i, k int) { numbers[i], numbers[k] = numbers[k], numbers[i] })
	under := numbers[rng.IntN(len(numbers))]
	var steps []Step
	for range rng.IntN(3) {
		if n := numbers[rng.IntN(len(numbers))]; n != under {
			steps = append(steps, countStep.Under(n, 1))
		}
	}
	handler := func(string) (service.StepHandler, bool) { return countStep.Handler(addCount), true }
	ch := &Change{runner: runner{&service.Env{Now: time.Now, StepHandler: handler}, m}}
	for round := range int64(100) {
		if !ch.prepared {
			if err := service.Pause(m.t.Context(), time.Duration(rng.Int64N((round+1)*int64(10*time.Second)))); err != nil {
				return err
			}
		}
		ch = &Change{Steps: steps, runner: ch.runner, known: ch.known}
		err := m.attempt(ch, numbers, under)
		if err == nil && rng.IntN(2) == 0 {
			return ch.runner.finish(m.t.Context(), under)
		}
		if !errors.Is(err, ErrRestart) {
			return err
		}
	}
	return ErrRestart
}

func TestCompetingChangesHaveOneOrder(t *testing.T) {
	for seed := range uint64(testenv.Size(200, 1500)) {
		synctest.Test(t, func(t *testing.T) {
			numbers := []fhir.Number{first, second, third}[:2+seed%2]
			m := &model{t: t, shard: recordtest.New(), delays: map[record.Subject]*rand.Rand{}}
			for i, n := range numbers {
				m.delays[record.Subject(n)] = rand.New(rand.NewPCG(seed, uint64(i)))
			}
			var clients sync.WaitGroup
			for client := range uint64(3) {
				clients.Go(func() {
					rng := rand.New(rand.NewPCG(seed, 100+client))
					for range 4 {
						if err := m.change(rng, slices.Clone(numbers)); err != nil {
							t.Error(err)
						}
					}
				})
			}
			clients.Wait()
			if t.Failed() {
				t.Log("seed", seed)
			}
		})
	}
}
