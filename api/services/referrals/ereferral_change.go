package referrals

import (
	"context"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// AcceptEReferral implements vertebrav1.EReferralsServer.
func (s *ersServer) AcceptEReferral(ctx context.Context,
	r *vertebrav1.ReadEReferralRequest) (*httpbody.HttpBody, error) {
	accept := operation{name: "AcceptEReferral", writes: true, id: r.GetUbrn()}
	return s.change(ctx, accept, ersView.response, func(_ context.Context, _ ersCall, next *state) error {
		err := next.checkUnderReview()
		next.Choice.Accepted = true
		return err
	})
}

// RejectEReferral implements vertebrav1.EReferralsServer.
func (s *ersServer) RejectEReferral(ctx context.Context,
	r *vertebrav1.ChangeEReferralRequest) (*httpbody.HttpBody, error) {
	rejection := operation{name: "RejectEReferral", writes: true, id: r.GetUbrn(), body: service.Body(r.GetBody())}
	return s.change(ctx, rejection, ersView.response, func(ctx context.Context, c ersCall, next *state) error {
		d, err := parseDecision(c.body, "rejection", c.as)
		if err == nil {
			err = next.checkUnderReview()
		}
		if err != nil {
			return err
		}
		next.Choice.State, next.Choice.Decision = stateRejected, d
		referrer, err := directory.Recipient(ctx, c.current, next.Sender.Organisation, c.now)
		if err == nil && referrer == "" {
			err = invalidState("The referrer has closed without a single successor, so the rejection would not be seen")
		}
		return err
	})
}

// CancelEReferral implements vertebrav1.EReferralsServer.
func (s *ersServer) CancelEReferral(ctx context.Context,
	r *vertebrav1.ChangeEReferralRequest) (*httpbody.HttpBody, error) {
	cancel := operation{name: "CancelEReferral", writes: true, id: r.GetUbrn(), body: service.Body(r.GetBody())}
	return s.change(ctx, cancel, ersView.cancellation, func(_ context.Context, c ersCall, next *state) error {
		d, err := parseDecision(c.body, "cancellation", c.as)
		if err == nil && !next.current() {
			err = invalidState("The referral has ended")
		}
		next.cancel(d, c.now)
		return err
	})
}

// change serves an operation on the version of an e-referral that If-Match names. edit changes a copy of the referral.
// If that is then no longer booked, its booking is cancelled in the same transaction.
func (s *ersServer) change(ctx context.Context, o operation, respond func(ersView, episode) fhir.Response,
	edit func(context.Context, ersCall, *state) error) (*httpbody.HttpBody, error) {
	return s.serve(ctx, o, func(ctx context.Context, c ersCall) (fhir.Response, error) {
		old, p, err := c.findEpisode(ctx, o.id)
		if err != nil {
			return fhir.Response{}, err
		}
		w := ersWrite{c, old.Referral.person(), func(e episode) fhir.Response { return respond(s.viewFor(c, p), e) }}
		next := old
		if err = old.checkVersion("If-Match", c.Request().Header("If-Match")); err == nil {
			err = edit(ctx, c, &next.Referral)
		}
		var messages []outboundMessage
		if err == nil && next.Referral.Choice.State != stateBooked {
			messages, err = s.planRelease(ctx, c, p, &next)
		}
		if err != nil {
			return w.replayOr(ctx, err)
		}
		next.Referral.touch(c.now)
		return s.commitChange(ctx, w, old, next, messages)
	})
}

// commitChange replaces an episode with its next version, and frees the slot of a booking that it cancels.
func (s *ersServer) commitChange(ctx context.Context, w ersWrite, old, next episode,
	messages []outboundMessage) (fhir.Response, error) {
	resp, err := w.commit(ctx, func(tx *txn.Tx) (episode, error) {
		e, err := next, old.checkUnchanged(tx)
		if err == nil && e.Released {
			err = s.bars.save(tx, old.Booking, &e.Booking, w.now)
		}
		if err == nil {
			err = s.bars.save(tx, old.Referral, &e.Referral, w.now)
		}
		for _, m := range messages {
			m.send(tx)
		}
		return e, err
	})
	// A replayed response has an earlier version, and is about another booking. If this fails, a follow-up task frees
	// the slot.
	slot := old.Booking.slotKey()
	if err == nil && next.Released && resp.Version > old.Referral.Version {
		_ = w.Store().Update(ctx, slot.Subject, endHold(slot, old.Booking.ID, false))
	}
	return resp, err
}

// planRelease marks an episode's open booking as cancelled, and returns the messages that announce it.
func (s *ersServer) planRelease(ctx context.Context, c ersCall, p person, e *episode) ([]outboundMessage, error) {
	if e.Booking.Status == "arrived" {
		return nil, invalidState("The patient has arrived for the appointment")
	} else if !e.Booking.current() {
		return nil, nil
	}
	t := &transition{
		kind: appointment, event: bookingRequest, reason: "update", status: "cancelled", next: e.Booking,
		content: fhir.Object("resourceType", appointment, "status", "cancelled"), person: p, by: c.as, step: step{by: c.as},
	}
	markBooking(t.content, e.Referral)
	e.Released, e.Booking.Status = true, t.status
	e.Booking.touch(c.now)
	err := s.bars.address(ctx, c.call, t)
	return t.messages, err
}
