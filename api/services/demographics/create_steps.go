package demographics

import (
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// ErrContended is returned where others were in the way each time that something was tried.
var ErrContended = errors.New("demographics: contended")

// Bounds of a creation: how often a number that is taken is exchanged for another,
// and how long it waits at first and at most for somebody else's claim.
const (
	createTries    = 8
	claimWaitFirst = 10 * time.Millisecond
	claimWaitMost  = 500 * time.Millisecond
)

// creation is one person on the way to being created. The steps touch three
// subjects in up to three shards, so they are separate decisions, each of which
// can be repeated: a request that is sent again after any of them ends where the
// first would have ended.
type creation struct {
	*server
	call     service.Call
	newcomer Newcomer
	request  record.RequestID
	// taken are the numbers that turned out to be somebody's, or were refused.
	taken []fhir.Number
}

// create makes a person.
func (s *server) create(ctx context.Context, c service.Call, newcomer Newcomer, body []byte) (fhir.Answer, error) {
	n := &creation{server: s, call: c, newcomer: newcomer, request: c.Request().ID(body)}
	// Claim the identity, make sure that no person has it, create under the claim, release it (DESIGN.md, Records found by
	// another id). The claim keeps two requests from creating one person twice.
	for range createTries {
		claim, err := n.claim(ctx)
		if err != nil {
			return fhir.Answer{}, err
		}
		answer, err := n.createUnder(ctx, claim)
		var held *ClaimHeldError
		switch {
		case errors.Is(err, ErrNumberTaken):
			n.taken = append(n.taken, claim.Number)
			continue // with another number
		case errors.As(err, &held):
			continue // with more time
		}
		var refusal *fhir.Issue
		if err == nil || errors.As(err, &refusal) { // else the person may still be created
			n.release(ctx, claim)
		}
		return answer, err
	}
	return fhir.Answer{}, ErrContended
}

// createUnder creates the person once it is known that nobody is it already.
func (n *creation) createUnder(ctx context.Context, claim Claim) (fhir.Answer, error) {
	if err := n.unique(ctx, claim); err != nil {
		return fhir.Answer{}, err
	}
	notification, err := service.NewUUID(n.env.Random)
	if err != nil {
		return fhir.Answer{}, err
	}
	if mother, born := n.newcomer.Mother(); born {
		holder, err := n.env.Store.Within(0).Retained(ctx, mother)
		if err != nil && !errors.Is(err, people.ErrCircle) { // a circle stands for nobody
			return fhir.Answer{}, err
		}
		n.newcomer = n.newcomer.As(holder.Security)
	}
	return n.call.Write(ctx, record.Subject(claim.Number), n.request, func(tx *txn.Tx) (fhir.Answer, error) {
		return Create(tx, n.newcomer, Creation{Claim: claim, Request: n.request, Caller: n.call.Caller(),
			Now: n.env.Now(), NewID: newIDs(n.env.Random), NotificationID: notification})
	}, ReplayPatient(n.call.Caller()))
}

// claim takes the identity's claim. While another request holds it, this one waits:
// it will find the person whom the other creates. One that has expired is taken over once
// its number is refused.
func (n *creation) claim(ctx context.Context) (Claim, error) {
	number, err := n.numbers()
	if err != nil {
		return Claim{}, err
	}
	wait := claimWaitFirst
	for {
		var claim Claim
		err := n.env.Store.Update(ctx, n.newcomer.Claim(), func(tx *txn.Tx) (err error) {
			claim, err = TakeClaim(tx, n.newcomer, number, n.request, n.env.Now(), n.taken...)
			return err
		})
		var held *ClaimHeldError
		if !errors.As(err, &held) {
			return claim, err
		}
		if held.Expired != "" {
			err := n.env.Store.Update(ctx, record.Subject(held.Expired), func(tx *txn.Tx) error {
				return RefuseNumber(tx, held.Expired) // now the claim's last holder creates nobody any more
			})
			if err != nil {
				return Claim{}, err
			}
			n.taken = append(n.taken, held.Expired)
			continue
		}
		if err := service.Pause(ctx, wait); err != nil {
			return Claim{}, err
		}
		wait = min(2*wait, claimWaitMost)
	}
}

// unique searches, linearizably whatever the client asked for, for people whom the
// newcomer may be.
func (n *creation) unique(ctx context.Context, claim Claim) error {
	query := n.newcomer.DuplicateQuery()
	found, err := n.env.Store.Search(ctx, &query)
	switch {
	case err != nil:
		return err
	case found.TooMany:
		return issues.NewIssue(issues.CodeMultipleMatches,
			"Unable to create new patient. Multiple matches found for supplied demographic data.")
	}
	hits, err := n.hits(ctx, found)
	if err != nil {
		return err
	}
	var matches []index.Match
	for i, hit := range hits {
		if hit.Record.Version == 0 { // merged into a number that is not known here: somebody all the same
			matches = append(matches, found.Matches[i])
			continue
		}
		may, err := n.newcomer.MayBe(hit)
		if err != nil {
			return err
		}
		if may {
			matches = append(matches, hit.Match)
		}
	}
	for _, match := range matches {
		n.call.Audit().AddPatient(record.Subject(match.Of)) // the answer tells of them, as that of a search does
	}
	return Duplicates(matches, claim)
}

// release ends the claim. When that fails the claim runs out by itself, so the
// answer does not wait for it to succeed; nor may it be given up because the
// client has gone.
func (n *creation) release(ctx context.Context, claim Claim) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = n.env.Store.Update(ctx, n.newcomer.Claim(), func(tx *txn.Tx) error {
		return Release(tx, n.newcomer, claim)
	})
}
