package prescriptions

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// plan lists the prescriptions of a nominated release, and is stored before any of them is released. A retry uses the
// same plan, because a new search would miss those that the first attempt has released.
type plan struct {
	pharmacy   string
	made       time.Time
	candidates []Candidate

	version uint64
}

// maxPlanned is the maximum number of candidates in a plan. It is part of the stored format.
const maxPlanned = 4 * MaxNominated

// planRounds limits how often a release searches again because concurrent requests took all its candidates.
const planRounds = 8

func (p *plan) code(c *coder) {
	text(c, &p.pharmacy)
	c.timestamp(&p.made)
	list(c, &p.candidates, maxPlanned, func(k *Candidate) {
		text(c, &k.Person)
		text(c, &k.ID)
	})
}

// planKey returns the key of a release's plan. The plan has its own subject, because it covers several patients.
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
// read, extend returns that plan instead. The request has lost all earlier candidates, so the first ones can make room.
func (p plan) extend(tx *txn.Tx, key record.Key, more []Candidate, now time.Time) (plan, error) {
	current, version, err := plans.Get(tx, key)
	if err != nil || version != p.version {
		return current, err
	}
	all := slices.Concat(p.candidates, more)
	p.made, p.candidates = now, all[max(len(all)-maxPlanned, 0):]
	p.version = plans.Put(tx, key, p, record.Due(now.Add(responseKept)))
	return p, nil
}

// ReleaseNominated releases the oldest MaxNominated prescriptions that are ready for a pharmacy. It returns NoMore if
// there are none. While a shard has no leader, it releases the oldest of the other shards, and fails if they have none.
//
// Each is released by a transaction in its patient's shard, so two requests never get the same one. After a partial
// failure, a retry returns the same prescriptions. A request that loses every round fails with alias.ErrContended.
func (s Service) ReleaseNominated(ctx context.Context, c *Release) ([]Result, error) {
	p := plan{pharmacy: c.By.Organisation}
	key := planKey(c.Response)
	hint := &prefetch.Hint{Keys: []record.Key{key}}
	err := s.Shards.View(prefetch.With(ctx, hint), key.Subject, func(r record.Reader) (err error) {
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
	var lost []Candidate
	for round := 0; ; round++ {
		untried := without(p.candidates, lost)
		results, err := s.releasePlanned(ctx, c, untried, again)
		if err != nil {
			return nil, err
		}
		if len(results) > 0 {
			return results, nil
		}
		lost = append(lost, untried...)
		search := readySearch{shards: s.Shards}
		found, err := search.oldest(ctx, c.By.Organisation)
		if err != nil {
			return nil, err
		}
		found = without(found, lost)
		switch {
		case len(found) == 0 && !search.sampled:
			return nil, cmp.Or(search.omitted, error(NoMore))
		case len(found) == 0, round == planRounds:
			return nil, alias.ErrContended
		}
		read := p
		_, err = s.Shards.UpdateOnce(ctx, key.Subject, record.RequestID{}, func(tx *txn.Tx) (err error) {
			p, err = read.extend(tx, key, found[:min(len(found), MaxNominated)], s.Shards.Now())
			return err
		})
		if err != nil {
			return nil, err
		}
	}
}

// without returns the candidates that are not among the excluded ones.
func without(all, excluded []Candidate) []Candidate {
	return slices.DeleteFunc(slices.Clone(all), func(c Candidate) bool {
		return slices.ContainsFunc(excluded, func(e Candidate) bool { return e.Person == c.Person && e.ID == c.ID })
	})
}

// releasePlanned releases the candidates that are still available. If some fail with a retryable error, it returns the others:
// after an error the pharmacy might send a new request, and never learn of those already released to it. On a retry
// (again), a failed candidate may have been released earlier, so the whole request fails.
func (s Service) releasePlanned(ctx context.Context, c *Release, planned []Candidate, again bool) (results []Result, err error) {
	given, people := make([]*Result, len(planned)), groupByPatient(planned)
	left := make([]error, len(people))
	err = s.Shards.Each(ctx, len(people), func(ctx context.Context, i int) error {
		err := s.releaseForPatient(ctx, c, planned, people[i], given)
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

// releaseForPatient releases one patient's candidates in sequence. The shard serialises them anyway, and a few requests with 25
// concurrent transactions each would fill the patient's queue.
func (s Service) releaseForPatient(ctx context.Context, c *Release, planned []Candidate, places []int, given []*Result) error {
	person := planned[places[0]].Person
	if err := s.stopAfterDeath(ctx, person); err != nil {
		return err
	}
	for _, place := range places {
		ctx := prefetch.With(ctx, planned[place].ID.hint())
		result, err := s.transact(ctx, person, record.RequestID{}, func(tx *txn.Tx) (Result, error) {
			return release(tx, planned[place], c, true, s.Shards.Now())
		})
		var refused Refusal
		switch {
		case err == nil, errors.Is(err, ReleaseEnded): // an earlier attempt of this request released it
			given[place] = &result
		case errors.Is(err, IsExpired): // store the expiry, or stale entries could fill every search
			_, err = s.Shards.UpdateOnce(ctx, person, record.RequestID{}, func(tx *txn.Tx) error {
				return saveCaughtUp(tx, planned[place].ID.key(person), s.Shards.Now())
			})
			if err != nil {
				return err
			}
		case !errors.As(err, &refused):
			return err
		}
	}
	return nil
}

// groupByPatient groups the indexes of the candidates by patient.
func groupByPatient(planned []Candidate) (people [][]int) {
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

// readySearch finds releasable prescriptions in the shards that have a leader.
type readySearch struct {
	shards Shards
	// If set, omitted is the error of a shard that was left out.
	omitted error
	// sampled reports that a search had more matches than it returned.
	sampled bool
}

// oldest returns at least the MaxNominated oldest releasable prescriptions in order, or all if there are fewer. If too
// many share one second, it returns an arbitrary subset of those.
//
// A search that exceeds its limit returns a sample. No prescription after the sample's first MaxNominated is needed, so
// the next search ends there, which cuts the matches to about a third or less. The rest of the sample stays at the end
// of the result, in case concurrent requests release all the older ones.
func (s *readySearch) oldest(ctx context.Context, pharmacy string) ([]Candidate, error) {
	var later []Candidate
	for until := s.shards.Now().Add(366 * day); ; {
		found, more, err := s.search(ctx, pharmacy, until)
		if err != nil || !more || len(found) < MaxNominated {
			return append(found, later...), err
		}
		cutOff, err := time.Parse(dateForm, found[MaxNominated-1].written)
		if err != nil {
			return nil, txn.ErrCorrupt
		}
		if found[MaxNominated-1].written == found[len(found)-1].written { // most of the sample is from that second
			cutOff = cutOff.Add(-time.Second)
		}
		until = cutOff
		last := until.UTC().Format(dateForm)
		later = append(slices.DeleteFunc(found, func(c Candidate) bool { return c.written <= last }), later...)
	}
}

// search returns the releasable prescriptions dated up to until, oldest first. If more is set, they are only a sample.
func (s *readySearch) search(ctx context.Context, pharmacy string, until time.Time) (found []Candidate, more bool, err error) {
	q := makeReady(pharmacy, until.UTC().Format(dateForm))
	q.AllowPartial = true
	result, err := s.shards.Search(ctx, q)
	s.omitted = cmp.Or(s.omitted, result.Omitted)
	s.sampled = s.sampled || result.TooMany
	for _, match := range result.Matches {
		if parts := strings.Split(match.Subject, separator); len(parts) == 3 {
			found = append(found, Candidate{record.Subject(parts[0]), ID(parts[1]), parts[2]})
		}
	}
	slices.SortFunc(found, func(a, b Candidate) int {
		return cmp.Or(strings.Compare(a.written, b.written), strings.Compare(string(a.ID), string(b.ID)))
	})
	return found, result.TooMany, err
}
