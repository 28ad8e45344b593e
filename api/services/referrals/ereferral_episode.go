package referrals

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// episode is an e-referral with its latest booking. It is also the stored outcome of a request.
type episode struct {
	Referral state `json:"referral"`
	// Booking is zero if there has been none, or it has expired.
	Booking state `json:"booking,omitzero"`
	// Released reports that the request cancelled the booking.
	Released bool `json:"released,omitempty"`
	// shortlist is the referral's content, which never changes. See nameKey.
	shortlist *fhir.Value
}

var ubrnPattern = regexp.MustCompile(`^[0-9]{12}$`)

// findEpisode reads an e-referral and its patient, provided that the caller is the side of it that they claim to be.
// It ignores the freshness that the client asked for, because a former provider must lose access at once.
func (c ersCall) findEpisode(ctx context.Context, ubrn string) (e episode, p person, err error) {
	unknown := ersError(404, "not-found", "NOT_FOUND", "There is no such referral")
	if ubrn = strings.NewReplacer(" ", "", "-", "").Replace(ubrn); !ubrnPattern.MatchString(ubrn) {
		return e, p, unknown
	}
	var n fhir.Number
	err = c.current(ctx, ubrnName(ubrn).Subject(), func(r record.Reader) error {
		owner, found, err := alias.Locate(r, ubrnName(ubrn))
		n = fhir.Number(owner.Person)
		if err == nil && !found {
			return unknown
		}
		return err
	})
	if err != nil {
		return e, p, err
	}
	p, err = c.readPerson(ctx, c.current, n, func(r record.Reader, _ fhir.Number, states []state) (err error) {
		if i := slices.IndexFunc(states, func(s state) bool { return s.Choice.UBRN == ubrn }); i >= 0 {
			e.Referral = states[i]
			e.shortlist, err = states[i].content(r)
		}
		return err
	})
	e.Booking = p.state(appointment, e.Referral.Choice.Booking)
	switch sides := c.sidesOf(e.Referral); {
	case err != nil:
	case e.Referral.Version == 0 || p.Invalidated || p.OtherPatient:
		err = unknown
	case c.as == patient:
	case sides == 0:
		err = brokenRule("NO_RELATIONSHIP", "The organisation is neither the referrer nor the provider")
	case sides&c.as == 0:
		err = ersForbidden("The header NHSD-eRS-Business-Function is not that of the organisation's side of the referral")
	}
	return e, p, err
}

// checkVersion checks the version that a request names in a field.
func (e episode) checkVersion(field, sent string) error {
	switch version, err := strconv.ParseUint(strings.Trim(strings.TrimPrefix(sent, "W/"), `"`), 10, 64); {
	case err != nil:
		return ersError(412, "required", "PRECONDITION_FAILED", field+" must name the version of the referral")
	case version != e.Referral.Version:
		return outdatedVersion()
	}
	return nil
}

// checkUnchanged makes the episode a precondition of a transaction. The referral's version also covers the booking.
func (e episode) checkUnchanged(tx *txn.Tx) error {
	if tx.Version(stateKey(tx.Subject(), e.Referral.ID)) != e.Referral.Version {
		return outdatedVersion()
	}
	return nil
}

func outdatedVersion() error {
	return ersError(409, "conflict", "VERSION_CONFLICT", "That is not the current version of the referral. Read it again")
}

// ersWrite is a deduplicated change to an episode.
type ersWrite struct {
	ersCall
	subject record.Subject
	// respond builds the response, for both the first request and a retry.
	respond func(episode) fhir.Response
}

// commit runs the transaction, unless the request has a stored outcome.
func (w ersWrite) commit(ctx context.Context, fn func(*txn.Tx) (episode, error)) (fhir.Response, error) {
	return w.Write(ctx, w.subject, w.request, func(tx *txn.Tx) (fhir.Response, error) {
		e, err := fn(tx)
		if err != nil {
			return fhir.Response{}, err
		}
		tx.SetOutcome(w.request, record.Outcome{Status: 200, Subject: w.subject, Note: encode(e)})
		return w.respond(e), nil
	}, func(r record.Reader, o record.Outcome) (_ fhir.Response, err error) {
		var e episode
		if err = decode(o.Note, &e); err == nil {
			e.shortlist, err = e.Referral.content(r)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		return w.respond(e), nil
	})
}

// replayOr returns the response that the request has already received, or else the error of a check. A retry fails the
// checks because of what its first attempt changed.
func (w ersWrite) replayOr(ctx context.Context, failed error) (fhir.Response, error) {
	if _, rejected := errors.AsType[*fhir.Issue](failed); !rejected {
		return fhir.Response{}, failed
	}
	return w.commit(ctx, func(*txn.Tx) (episode, error) { return episode{}, failed })
}

// ReadEReferral implements vertebrav1.EReferralsServer.
func (s *ersServer) ReadEReferral(ctx context.Context, r *vertebrav1.ReadEReferralRequest) (*httpbody.HttpBody, error) {
	return s.read(ctx, "ReadEReferral", r.GetUbrn(), "")
}

// ReadEReferralVersion implements vertebrav1.EReferralsServer.
func (s *ersServer) ReadEReferralVersion(ctx context.Context,
	r *vertebrav1.ReadEReferralVersionRequest) (*httpbody.HttpBody, error) {
	return s.read(ctx, "ReadEReferralVersion", r.GetUbrn(), r.GetVersion())
}

func (s *ersServer) read(ctx context.Context, name, ubrn, version string) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: name}, func(ctx context.Context, c ersCall) (fhir.Response, error) {
		e, p, err := c.findEpisode(ctx, ubrn)
		if err == nil && version != "" {
			err = e.checkVersion("_history", version)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		return s.viewFor(c, p).response(e), nil
	})
}
