package demographics

import (
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/storage/record"
)

// ErrContended means that every attempt conflicted with another request.
var ErrContended = errors.New("demographics: contended")

// The number of attempts to create a patient, and the backoff while another request holds the claim.
const (
	createTries    = 8
	claimWaitFirst = 10 * time.Millisecond
	claimWaitMost  = 500 * time.Millisecond
)

// creation is a create request in progress. Its steps update up to three shards, so they are separate, idempotent
// transactions: a retry after any step reaches the same result.
type creation struct {
	*server
	call     service.Call
	newcomer NewPatient
	request  record.RequestID
	// taken lists the numbers found to be in use or blocked.
	taken []fhir.Number
}

// create creates a patient, unless a duplicate exists.
func (s *server) create(ctx context.Context, c service.Call, newcomer NewPatient, body []byte) (fhir.Response, error) {
	n := &creation{server: s, call: c, newcomer: newcomer, request: c.Request().ID(body)}
	// Claim the identity, search for duplicates, create the patient and release the claim. The claim prevents two
	// requests from creating the same patient.
	for range createTries {
		claim, err := n.claim(ctx)
		if err != nil {
			return fhir.Response{}, err
		}
		resp, err := n.createUnder(ctx, claim)
		var held *ClaimHeldError
		switch {
		case errors.Is(err, ErrNumberTaken):
			n.taken = append(n.taken, claim.Number)
			continue // with another number
		case errors.As(err, &held):
			continue // with a renewed claim
		}
		// A deferred release may end the claim of the client's retry. That is harmless only once the patient exists.
		// After an error other than a rejection the write may still be applied, so the claim is left to expire.
		switch {
		case err == nil:
			n.env.Defer(func(ctx context.Context) { n.release(ctx, claim) })
		case service.Is[*fhir.Issue](err):
			n.release(ctx, claim)
		}
		return ignored.Warn(resp, newcomer.IgnoredFields()), err
	}
	return fhir.Response{}, ErrContended
}

// createUnder searches for duplicates and creates the patient, while holding the claim.
func (n *creation) createUnder(ctx context.Context, claim Claim) (fhir.Response, error) {
	if err := n.unique(ctx, claim); err != nil {
		return fhir.Response{}, err
	}
	notification, err := service.NewUUID(n.env.Random)
	if err != nil {
		return fhir.Response{}, err
	}
	if mother, born := n.newcomer.Mother(); born {
		holder, err := n.env.Store.Within(0).Survivor(ctx, mother)
		if err != nil && !errors.Is(err, people.ErrCircle) { // a merge cycle resolves to no patient
			return fhir.Response{}, err
		}
		n.newcomer = n.newcomer.WithSecurity(holder.Security)
	}
	return n.call.Write(ctx, record.Subject(claim.Number), n.request, func(tx *txn.Tx) (fhir.Response, error) {
		return Create(tx, n.newcomer, Creation{Claim: claim, Request: n.request, Caller: n.call.Caller(),
			Now: n.env.Now(), NewID: newIDs(n.env.Random), NotificationID: notification})
	}, replayPatient(n.call.Caller()))
}

// claim acquires the claim on the identity, waiting while another request holds it. It takes over an expired claim
// after blocking that claim's number.
func (n *creation) claim(ctx context.Context) (Claim, error) {
	number, err := n.numbers()
	if err != nil {
		return Claim{}, err
	}
	wait := claimWaitFirst
	for {
		var claim Claim
		err := n.env.Store.Update(ctx, n.newcomer.ClaimSubject(), func(tx *txn.Tx) (err error) {
			claim, err = TakeClaim(tx, n.newcomer, number, n.request, n.env.Now(), n.taken...)
			return err
		})
		var held *ClaimHeldError
		if !errors.As(err, &held) {
			return claim, err
		}
		if held.Expired != "" {
			err := n.env.Store.Update(ctx, record.Subject(held.Expired), func(tx *txn.Tx) error {
				return BlockNumber(tx, held.Expired) // fences off the previous holder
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
		wait = pacing.Double(wait, claimWaitMost)
	}
}

// unique returns an error if the patient may already exist. The search is always linearizable.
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
		if hit.Record.Version == 0 { // merged into an unknown number, but still a duplicate
			matches = append(matches, found.Matches[i])
			continue
		}
		may, err := n.newcomer.ConfirmDuplicate(hit)
		if err != nil {
			return err
		}
		if may {
			matches = append(matches, hit.Match)
		}
	}
	for _, match := range matches {
		n.call.Audit().AddPatient(record.Subject(match.Subject)) // the response may disclose them
	}
	return Duplicates(matches, claim)
}

// release releases the claim, even if the client has disconnected. It ignores errors, because the claim expires anyway.
func (n *creation) release(ctx context.Context, claim Claim) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = n.env.Store.Update(ctx, n.newcomer.ClaimSubject(), func(tx *txn.Tx) error {
		return Release(tx, n.newcomer, claim)
	})
}
