package demographics

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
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

// overrideReason begins the reason in the audit entry of a request that ignores potential matches.
const overrideReason = "Potential matches ignored."

// create creates a patient, unless a duplicate exists.
func (s *server) create(ctx context.Context, c service.Call, newcomer NewPatient, body []byte) (fhir.Response, error) {
	if newcomer.ignorePotential {
		c.Audit().SetReason(strings.TrimSpace(overrideReason + " " + c.Request().Header("Vertebra-Reason")))
	}
	n := &creation{server: s, call: c, newcomer: newcomer, request: c.Request().ID(body)}
	// Claim the identity, search for duplicates, create the patient and release the claim. The claim prevents two
	// requests from creating the same patient.
	for range createTries {
		claim, err := n.claim(ctx)
		if err != nil {
			return fhir.Response{}, err
		}
		resp, err := n.createUnder(ctx, claim)
		// A deferred release may end the claim of the client's retry. That is harmless only once the patient exists.
		// After an error other than a rejection the write may still be applied, so the claim is left to expire.
		switch {
		case errors.Is(err, ErrNumberTaken):
			n.taken = append(n.taken, claim.Number)
			continue // with another number
		case err == nil:
			n.env.Defer(func(ctx context.Context) { n.release(ctx, claim, false) })
		case service.Is[*fhir.Issue](err):
			n.release(ctx, claim, !claim.Repeated)
		}
		return ignored.Warn(resp, newcomer.IgnoredFields()), err
	}
	return fhir.Response{}, ErrContended
}

// createUnder searches for duplicates and creates the patient, while holding the claim. If an earlier attempt has
// created the patient, it repeats that response whoever has been registered since.
func (n *creation) createUnder(ctx context.Context, claim Claim) (fhir.Response, error) {
	if claim.Repeated {
		created, err := n.hasCreated(ctx, claim.Number)
		if err != nil {
			return fhir.Response{}, err
		}
		if created {
			return n.write(ctx, claim)
		}
	}
	err := n.unique(ctx, claim)
	// An attempt from before release 0.6 has left no reservation. The search finds its patient, except in an override.
	if service.Is[*fhir.Issue](err) || err == nil && n.newcomer.ignorePotential && n.newcomer.given == "" {
		earlier, err := n.legacyNumber(ctx)
		if err != nil {
			return fhir.Response{}, err
		}
		created, err := n.hasCreated(ctx, earlier)
		if err != nil {
			return fhir.Response{}, err
		}
		if created {
			return n.write(ctx, Claim{Number: earlier})
		}
	}
	if err != nil {
		return fhir.Response{}, err
	}
	return n.write(ctx, claim)
}

// write creates the patient under the claim's number, or repeats the response if this request has done so.
func (n *creation) write(ctx context.Context, claim Claim) (fhir.Response, error) {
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

// hasCreated reports whether this request has created the patient with the number, which may be empty. It
// rejects the request if that patient has been erased.
func (n *creation) hasCreated(ctx context.Context, number fhir.Number) (created bool, err error) {
	if number == "" {
		return false, nil
	}
	err = n.env.Store.View(ctx, record.Subject(number), func(r record.Reader) error {
		if erased, err := people.IsErased(r, number); erased || err != nil {
			return cmp.Or[error](err, issues.InvalidatedResource())
		}
		rec, _, err := r.Get(originKey(number))
		made, valid := decodeOrigin(rec.Body)
		created = valid && made.request == n.request
		return err
	})
	return created, err
}

// legacyNumber returns the number that a release before 0.6 has reserved for this request, or "".
func (n *creation) legacyNumber(ctx context.Context) (number fhir.Number, err error) {
	key := n.newcomer.legacyClaimKey()
	err = n.env.Store.View(ctx, key.Subject, func(r record.Reader) error {
		old, _, err := claims.Get(r, key)
		if old.Request == n.request {
			number = old.Number
		}
		return err
	})
	return number, err
}

// claim acquires the claim on the identity.
func (n *creation) claim(ctx context.Context) (claim Claim, err error) {
	number, err := n.numbers()
	if err != nil {
		return Claim{}, err
	}
	keys := append(n.newcomer.leaseKeys(), n.newcomer.reservationKey(n.request))
	err = n.acquire(ctx, keys, func(tx *txn.Tx) (err error) {
		claim, err = TakeClaim(tx, n.newcomer, number, n.request, n.env.Now(), n.taken...)
		return err
	})
	return claim, err
}

// acquire runs a transaction that takes a lease and reads the keys, waiting while another request holds it. It takes
// over an expired claim after blocking that claim's number.
func (n *creation) acquire(ctx context.Context, keys []record.Key, take txn.Func) error {
	wait := claimWaitFirst
	for {
		err := n.updateClaims(ctx, keys, txn.Repeatable(take))
		var held *ClaimHeldError
		if !errors.As(err, &held) {
			return err
		}
		if held.Expired != "" {
			err := n.env.Store.Update(ctx, record.Subject(held.Expired), txn.Repeatable(func(tx *txn.Tx) error {
				return BlockNumber(tx, held.Expired) // fences off the previous holder
			}))
			if err != nil {
				return err
			}
			n.taken = append(n.taken, held.Expired)
			continue
		}
		if err := service.Pause(ctx, wait); err != nil {
			return err
		}
		wait = pacing.Double(wait, claimWaitMost)
	}
}

// updateClaims runs a transaction that reads only the keys. Their subject may have thousands of other reservations.
func (n *creation) updateClaims(ctx context.Context, keys []record.Key, fn txn.Func) error {
	return n.env.Store.Update(prefetch.With(service.Preparing(ctx), &prefetch.Hint{Keys: keys}), keys[0].Subject, fn)
}

// unique returns an error if the patient may already exist. The search is always linearizable.
func (n *creation) unique(ctx context.Context, claim Claim) error {
	query := n.newcomer.DuplicateQuery()
	found, err := n.env.Store.Search(prefetch.With(ctx, readHint), &query)
	switch {
	case err != nil:
		return err
	case found.TooMany:
		return issues.NewIssue(issues.CodeMultipleMatches,
			"Unable to create new patient. Multiple matches found for supplied demographic data.")
	}
	hits, err := n.hits(ctx, found, &query, dateRange{n.newcomer.birth, n.newcomer.birth})
	if err != nil {
		return err
	}
	var matches []index.Match
	for i, hit := range hits {
		if hit.Record.Version == 0 { // merged into an unknown number, but still a duplicate
			matches = append(matches, found.Matches[i])
			continue
		}
		if hit.temporary {
			continue
		}
		mother, err := n.motherOfHit(ctx, found, hit)
		if err != nil {
			return err
		}
		may, err := n.newcomer.ConfirmDuplicate(hit, mother)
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

// motherOfHit returns the NHS number of the mother of a patient who resembles a newborn, or "". If she is the newborn's
// mother under another number, it returns the number in the notification.
func (n *creation) motherOfHit(ctx context.Context, found service.SearchResult, hit Hit) (mother fhir.Number, err error) {
	notified, born := n.newcomer.Mother()
	if !born {
		return "", nil
	}
	patient := record.Subject(hit.Match.Subject)
	err = found.View(ctx, patient, func(r record.Reader) (err error) {
		mother, err = matching.MotherOf(r, patient)
		return err
	})
	if err != nil || mother == "" || mother == notified {
		return mother, err
	}
	numbers, err := n.env.Store.Within(0).Numbers(ctx, notified)
	if slices.Contains(numbers, mother) || errors.Is(err, people.ErrCircle) {
		return notified, nil
	}
	return mother, err
}

// release releases the claim, even if the client has disconnected. It ignores errors, because the claim expires anyway.
// If unused is set, no attempt has created a patient, and the reservation is deleted.
func (n *creation) release(ctx context.Context, claim Claim, unused bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	reservation := n.newcomer.reservationKey(n.request)
	_ = n.updateClaims(ctx, []record.Key{n.newcomer.leaseKeys()[0], reservation}, func(tx *txn.Tx) error {
		if unused {
			tx.Delete(reservation)
		}
		return Release(tx, n.newcomer, claim)
	})
}
