package prescriptions

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// plan is what one nominated release is going to give, made before anything is given.
// A request that comes again, after an answer was lost half-way, finds it and gives
// just these: what it has given before, and what is left of it. Without a plan the
// retry would search again, and not find what it had been given.
type plan struct {
	pharmacy   string
	made       time.Time
	candidates []Candidate

	version uint64
}

// maxPlanned bounds a plan: planRounds times what one release gives.
const maxPlanned = planRounds * MaxNominated

// planRounds bounds how often a release looks again because others at the same
// pharmacy have been given all that it had planned.
const planRounds = 4

func (p *plan) code(c *coder) {
	text(c, &p.pharmacy)
	c.moment(&p.made)
	list(c, &p.candidates, maxPlanned, func(k *Candidate) {
		text(c, &k.Person)
		text(c, &k.ID)
	})
}

// planKey names the plan of a release response. It is in a shard of its own: the
// prescriptions are in those of their people.
func planKey(response string) record.Key {
	return plans.Key(record.Subject("prescription-release/"+strings.ToLower(response)), "")
}

var plans = txn.Table[plan]{
	ID: record.PrescriptionReleases,
	Encode: func(p plan, w *record.Write) (err error) {
		w.Body, err = encode(p.code)
		return err
	},
	Decode: func(rec record.Record) (plan, error) {
		p := plan{version: rec.Version}
		err := decode(rec.Body, p.code)
		return p, err
	},
}

// extend stores the plan with more candidates, and returns it. If a concurrent retry has changed the plan since p was
// read, extend returns that plan instead.
func (p plan) extend(tx *txn.Tx, key record.Key, more []Candidate, now time.Time) (plan, error) {
	current, version, err := plans.Get(tx, key)
	if err != nil || version != p.version {
		return current, err
	}
	p.made, p.candidates = now, slices.Concat(p.candidates, more)
	p.version = plans.Put(tx, key, p, record.Due(now.Add(responseKept)))
	return p, nil
}

// ReleaseNominated gives a pharmacy what is nominated to it and ready: the oldest
// MaxNominated. It returns NoMore where there is nothing.
//
// Each prescription is decided where its person is, so that two tills never get the
// same one. When the call fails half-way, the same request gives the same ones.
func (s Service) ReleaseNominated(ctx context.Context, c *Release) ([]Result, error) {
	p := plan{pharmacy: c.By.Organisation}
	key := planKey(c.Response)
	err := s.Shards.View(ctx, key.Subject, func(r record.Reader) (err error) {
		held, _, err := plans.Get(r, key)
		if held.version != 0 {
			p = held
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	again := p.version != 0
	for round := 0; ; round++ {
		results, err := s.give(ctx, c, p.candidates, again)
		if err != nil || len(results) > 0 {
			return results, err
		}
		candidates, err := s.candidates(ctx, c.By.Organisation, p.candidates)
		if err != nil {
			return nil, err
		}
		if len(candidates) == 0 || round == planRounds {
			return nil, NoMore
		}
		read := p
		if _, err := s.Shards.UpdateOnce(ctx, key.Subject, record.RequestID{}, func(tx *txn.Tx) (err error) {
			p, err = read.extend(tx, key, candidates, s.Shards.Now())
			return err
		}); err != nil {
			return nil, err
		}
	}
}

// give releases what is planned, as far as nobody else has it. Where some cannot be decided
// now, as in an overload, the others are given: who is told that nothing was done asks anew,
// and never hears of what they have. The rest is ready for that. But what is left of a request that
// comes again may have been given before: then the whole fails, and comes once more.
func (s Service) give(ctx context.Context, c *Release, planned []Candidate, again bool) (results []Result, err error) {
	given, people := make([]*Result, len(planned)), places(planned)
	left := make([]error, len(people))
	err = s.Shards.Each(ctx, len(people), func(ctx context.Context, i int) error {
		err := s.giveOne(ctx, c, planned, people[i], given)
		if s.Shards.IsRetryable(err) {
			left[i], err = err, nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, result := range given {
		if result != nil {
			results = append(results, *result)
		}
	}
	if err := cmp.Or(left...); err != nil && (again || len(results) == 0) {
		return nil, err
	}
	return results, nil
}

// giveOne releases what is planned of one person, one after another: it would be decided so
// anyway, and a few tills that ask for 25 at once fill the line of decisions that wait for one
// person.
func (s Service) giveOne(ctx context.Context, c *Release, planned []Candidate, places []int, given []*Result) error {
	person := planned[places[0]].Person
	if err := s.stopAfterDeath(ctx, person); err != nil {
		return err
	}
	for _, place := range places {
		result, err := s.decide(ctx, person, record.RequestID{}, func(tx *txn.Tx) (Result, error) {
			return release(tx, planned[place], c, true, s.Shards.Now())
		})
		var refused Refusal
		switch {
		case err == nil, errors.Is(err, ReleaseEnded): // the plan is of the request that comes again
			given[place] = &result
		case !errors.As(err, &refused):
			return err
		}
	}
	return nil
}

// places are those of the candidates, by person.
func places(planned []Candidate) (people [][]int) {
	found := map[record.Subject]int{}
	for place, c := range planned {
		i, known := found[c.Person]
		if !known {
			i = len(people)
			found[c.Person], people = i, append(people, nil)
		}
		people[i] = append(people[i], place)
	}
	return people
}

// candidates finds the oldest that are ready, less those that were planned before.
func (s Service) candidates(ctx context.Context, pharmacy string, before []Candidate) ([]Candidate, error) {
	found, err := s.oldest(ctx, pharmacy)
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, func(c Candidate) bool {
		return slices.ContainsFunc(before, func(b Candidate) bool { return b.Person == c.Person && b.ID == c.ID })
	})
	slices.SortFunc(found, func(a, b Candidate) int {
		return cmp.Or(strings.Compare(a.written, b.written), strings.Compare(string(a.ID), string(b.ID)))
	})
	return found[:min(len(found), MaxNominated)], nil
}

// oldest finds at least MaxNominated of the oldest that are ready, or all. A search
// gives what it finds in no order and no more than its limit, so where there are more
// it is asked for those written up to an earlier time.
func (s Service) oldest(ctx context.Context, pharmacy string) ([]Candidate, error) {
	now := s.Shards.Now()
	low, high := now.AddDate(-1, -1, 0), now.AddDate(1, 0, 0)
	found, more, err := s.search(ctx, pharmacy, high)
	for try := 0; err == nil && more && high.Sub(low) >= time.Second; try++ {
		middle := earlier(found, low, high, try)
		some, many, err := s.search(ctx, pharmacy, middle)
		switch {
		case err != nil:
			return nil, err
		case many:
			high, found = middle, some
		case len(some) < MaxNominated:
			low = middle
		default:
			return some, nil
		}
	}
	return found, err // so many of one second that some of them have to do
}

// guesses is how often the time is guessed from what was found. Halves alone, of two years,
// were two thirds of what a nominated release costs: each half that is too long is read.
const guesses = 4

// earlier is a time between two of which not too many may be found: what was found has some
// of all, or all of some shards, so that of its oldest few there are several times as many.
// After some tries it is the middle, which always comes to an end.
func earlier(found []Candidate, low, high time.Time, try int) time.Time {
	var between []time.Time
	for _, c := range found {
		if at, err := time.Parse(dateForm, c.written); err == nil && at.After(low) && at.Before(high) {
			between = append(between, at)
		}
	}
	if len(between) == 0 || try >= guesses {
		return low.Add(high.Sub(low) / 2)
	}
	slices.SortFunc(between, time.Time.Compare)
	return between[min(MaxNominated/2>>try, len(between)-1)]
}

func (s Service) search(ctx context.Context, pharmacy string, until time.Time) (found []Candidate, more bool, err error) {
	result, err := s.Shards.Search(ctx, makeReady(pharmacy, until.UTC().Format(dateForm)))
	for _, match := range result.Matches {
		if parts := strings.Split(match.Of, separator); len(parts) == 3 {
			found = append(found, Candidate{record.Subject(parts[0]), ID(parts[1]), parts[2]})
		}
	}
	return found, result.TooMany, err
}
