package prescriptions

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// ReleaseNominated releases the oldest MaxNominated prescriptions that are ready for a pharmacy. It returns NoMore if
// there are none. While a shard has no leader, it releases the oldest of the other shards, and fails if they have none.
//
// Each is released by a transaction in its patient's shard, so two requests never get the same one. After a partial
// failure, a retry returns the same prescriptions. A request that loses every round fails with alias.ErrContended.
func (s Service) ReleaseNominated(ctx context.Context, c *Release) ([]Result, error) {
	p, err := s.joinPlan(ctx, c)
	if err != nil {
		return nil, err
	}
	var lost []Candidate
	for round := 0; ; round++ {
		untried := without(p.candidates, lost)
		results, err := s.releasePlanned(ctx, c, untried)
		switch {
		case err != nil && len(results) > 0 && p.state == planExclusive:
			return s.respondInPart(ctx, c, p, results, err)
		case err != nil:
			return nil, err
		case len(results) > 0:
			return results, nil
		case p.state == planClosed:
			return nil, NoMore
		case round == planRounds:
			return nil, alias.ErrContended
		}
		lost = append(lost, untried...)
		p, err = s.replan(ctx, c, p, lost)
		if err != nil {
			return nil, err
		}
	}
}

// replan adds new candidates to a plan that has lost all its own, or closes it if there are none.
func (s Service) replan(ctx context.Context, c *Release, p plan, lost []Candidate) (plan, error) {
	search := readySearch{shards: s.Shards}
	found, err := search.oldest(ctx, c.By.Organisation)
	found = without(found, lost)
	switch {
	case err != nil:
		return p, err
	case len(found) > 0:
		return s.savePlan(ctx, c, p.extended(found))
	case search.sampled:
		return p, alias.ErrContended
	case search.omitted != nil:
		return p, search.omitted
	}
	return s.savePlan(ctx, c, p.closed(nil))
}

// respondInPart returns the results of an attempt that could not reach some candidates. After an error, the pharmacy might
// send a new request, and never learn of those already released to it. It returns cause if a retry has joined the plan.
func (s Service) respondInPart(ctx context.Context, c *Release, p plan, results []Result, cause error) ([]Result, error) {
	p, err := s.savePlan(ctx, c, p.closed(results))
	if err != nil {
		return nil, err
	}
	if p.state != planClosed {
		return nil, cause
	}
	return results, nil
}

// without returns the candidates that are not among the excluded ones.
func without(all, excluded []Candidate) []Candidate {
	return slices.DeleteFunc(slices.Clone(all), func(c Candidate) bool {
		return slices.ContainsFunc(excluded, func(e Candidate) bool { return e.Person == c.Person && e.ID == c.ID })
	})
}

// releasePlanned releases the candidates that are still available. If some fail and are known to be unchanged, it returns
// the others together with the error.
func (s Service) releasePlanned(ctx context.Context, c *Release, planned []Candidate) (results []Result, err error) {
	given, people := make([]*Result, len(planned)), groupByPatient(planned)
	left := make([]error, len(people))
	err = s.Shards.Each(ctx, len(people), func(ctx context.Context, i int) error {
		err := s.releaseForPatient(ctx, c, planned, people[i], given)
		if s.Shards.IsRetryable(err) && !errors.Is(err, errUnread) {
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
	return results, cmp.Or(left...)
}

// releaseForPatient releases one patient's candidates in sequence. The shard serialises them anyway, and a few requests with 25
// concurrent transactions each would fill the patient's queue.
func (s Service) releaseForPatient(ctx context.Context, c *Release, planned []Candidate, places []int, given []*Result) error {
	person := planned[places[0]].Person
	if err := s.stopAfterDeath(ctx, person); err != nil {
		return err
	}
	for _, place := range places {
		result, err := s.releaseCandidate(ctx, c, planned[place])
		switch {
		case err == nil:
			given[place] = &result
		case service.Is[Refusal](err), service.Is[*fhir.Issue](err): // the latter means an erasure or a new identity
		default:
			return err
		}
	}
	return nil
}

// releaseCandidate releases a candidate, or returns a [Refusal]. Every attempt of the request gets the same decision,
// even if the prescription becomes available later.
func (s Service) releaseCandidate(ctx context.Context, c *Release, k Candidate) (result Result, err error) {
	ctx = prefetch.With(ctx, k.ID.hint())
	request, key := record.RequestID(sha256.Sum256([]byte(c.Response+string(k.ID)))), k.ID.key(k.Person)
	rule := func(tx *txn.Tx) (Result, error) { return release(tx, k, c, true, s.Shards.Now()) }
	var rejection error
	replay, err := s.Shards.UpdateOnce(ctx, k.Person, request, func(tx *txn.Tx) error {
		tx.SetOutcome(request, record.Outcome{Status: 200, Subject: k.Person})
		result, rejection = rule(tx)
		if errors.Is(rejection, ReleaseEnded) { // an earlier attempt released it
			rejection = nil
		}
		if !service.Is[Refusal](rejection) || tx.Version(key) == 0 || !tx.Pending().IsZero() {
			return rejection
		}
		tx.SetOutcome(request, record.Outcome{Status: 410, Subject: k.Person})
		tx.BlindDelete(plans.Key(k.Person, "")) // no such record exists, but an outcome is stored only with a write
		if errors.Is(rejection, IsExpired) {    // store the expiry, or stale entries could fill every search
			return saveCaughtUp(tx, key, s.Shards.Now())
		}
		return nil
	})
	switch {
	case err != nil:
		return Result{}, err
	case replay == nil:
		return result, rejection
	case replay.Status != 200:
		return Result{}, NotFound
	}
	result, err = s.replayResult(ctx, k.Person, rule)
	if err != nil {
		return Result{}, errors.Join(errUnread, err)
	}
	return result, nil
}

// errUnread means that a candidate has been released, so a response must not omit it.
var errUnread = errors.New("prescriptions: cannot read a released prescription")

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
	return candidatesOf(result), result.TooMany, err
}
