package quality

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// maxReports limits the reports that clients may add to one patient, and maxReason the characters of a reason.
const maxReports, maxReason = 10, 200

// report is a client's statement that two NHS numbers belong to one person. The state of each patient holds a copy.
//
// The two are in different shards, so every write of a copy also requests a check. That writes the other copy if it is
// missing, moves both after a merge or an unmerge, and removes them once the report has ended.
type report struct {
	// Sent has the two numbers as the client sent them, this patient's first.
	Sent [2]fhir.Number `json:"s"`
	// Other is the surviving number of the other patient.
	Other        fhir.Number `json:"n"`
	Organisation string      `json:"o,omitempty"`
	Reason       string      `json:"r,omitempty"`
	Day          day         `json:"d"`
}

// reversed returns the other patient's copy of a report that is held under n.
func (r report) reversed(n fhir.Number) report {
	r.Sent, r.Other = [2]fhir.Number{r.Sent[1], r.Sent[0]}, n
	return r
}

// withoutTexts returns the reports with only their numbers and days.
func withoutTexts(reports []report) (bare []report) {
	for _, r := range reports {
		bare = append(bare, report{Sent: r.Sent, Other: r.Other, Day: r.Day})
	}
	return bare
}

// isReportedWith reports whether the patient has a report that names a surviving number.
func (s state) isReportedWith(other fhir.Number) bool {
	return slices.ContainsFunc(s.Reports, func(r report) bool { return r.Other == other })
}

// addReport adds a report, unless the pair has one.
func (s *state) addReport(r report) {
	if !s.isReportedWith(r.Other) {
		s.Reports = append(s.Reports, r)
		s.requestCheck()
	}
}

// removeReport removes an outdated copy. If the patient instead has another report of the pair, which was sent at the
// same time, it requests the check that settles that one.
func (s *state) removeReport(outdated report) {
	s.Reports = slices.DeleteFunc(s.Reports, func(r report) bool {
		return r.Sent == outdated.Sent && r.Other == outdated.Other
	})
	if s.isReportedWith(outdated.Other) {
		s.requestCheck()
	}
}

// checkRoom returns an error if the patient cannot have a report with another.
func (s state) checkRoom(other fhir.Number) error {
	if len(s.Reports) >= maxReports && !s.isReportedWith(other) {
		return rest.BusinessRule(fmt.Sprintf("A patient can have %d reports until the back office has decided them", maxReports))
	}
	return nil
}

// parseReport parses the body of a report.
func parseReport(body []byte) (other fhir.Number, reason string, _ error) {
	var sent struct {
		Number string `json:"nhsNumber"`
		Reason string `json:"reason"`
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if !json.Valid(body) || decoder.Decode(&sent) != nil {
		return "", "", service.BadField("body", "must be a JSON object with only the strings nhsNumber and reason")
	}
	other, valid := fhir.ReadNumber(sent.Number)
	reason = strings.TrimSpace(sent.Reason)
	switch {
	case !valid:
		return "", "", service.BadField("nhsNumber", "must be ten digits with the right check digit")
	case reason == "":
		return "", "", service.BadField("reason", "is required")
	case utf8.RuneCountInString(reason) > maxReason || strings.ContainsFunc(reason, unicode.IsControl):
		return "", "", service.BadField("reason", fmt.Sprintf("must be one line of at most %d characters", maxReason))
	}
	return other, reason, nil
}

// ReportDuplicate implements vertebrav1.QualityServer. A repeat changes nothing, so it needs no request ID.
func (s *server) ReportDuplicate(ctx context.Context, r *vertebrav1.ReportDuplicateRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReportDuplicate", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		n, err := s.authoriseNumber(ctx, c.Caller(), r.GetNhsNumber())
		if err != nil {
			return fhir.Response{}, err
		}
		other, reason, err := parseReport(op.Body.Data)
		if err != nil {
			return fhir.Response{}, err
		}
		c.Audit().AddPatient(record.Subject(n))
		c.Audit().AddPatient(record.Subject(other))
		c.Audit().SetReason(reason)
		if !s.env.Supports(versions.Release11) {
			return fhir.Response{}, rest.Error(503, "transient",
				"A duplicate cannot be reported until the cluster's upgrade is finalised")
		}
		err = s.storeReport(ctx, c.Store(), report{
			Sent: [2]fhir.Number{n, other}, Organisation: c.Caller().Organisation, Reason: reason, Day: today(s.env.Now()),
		})
		return fhir.Response{Status: 204}, err
	})
}

// storeReport stores a client's report with both patients.
func (s *server) storeReport(ctx context.Context, store service.Store, r report) error {
	pair, err := survivors(ctx, store.View, r.Sent)
	switch {
	case err != nil:
		return err
	case pair[0] == "" || pair[1] == "":
		return errorCodes.NotFound("No person has this NHS number")
	case pair[0] == pair[1]:
		return nil
	}
	distinct, err := s.eitherIsDistinct(ctx, pair)
	if err != nil {
		return err
	}
	if distinct {
		return rest.Error(409, "conflict", "The back office has found these to be two people")
	}
	err = store.View(ctx, record.Subject(pair[1]), func(r record.Reader) error {
		theirs, _, err := currentState(r, pair[1])
		if err != nil {
			return err
		}
		return theirs.checkRoom(pair[0])
	})
	if err != nil {
		return err
	}

	// The first transaction commits the report, so the second must not reject it.
	r.Other = pair[1]
	now := s.env.Now()
	var committed report
	err = store.Update(ctx, record.Subject(pair[0]), func(tx *txn.Tx) error {
		mine, patient, err := currentState(tx, pair[0])
		if err != nil {
			return err
		}
		if err := mine.checkRoom(r.Other); err != nil {
			return err
		}
		mine.addReport(r)
		committed = mine.Reports[slices.IndexFunc(mine.Reports, func(own report) bool { return own.Other == r.Other })]
		return mine.write(tx, now, true, patient.Version)
	})
	if err != nil {
		return err
	}
	return updateState(ctx, store, pair[1], now, func(theirs *state) { theirs.addReport(committed.reversed(pair[0])) })
}

// survivors returns the surviving numbers of a pair, with "" for one that is unknown or invalid.
func survivors(ctx context.Context, view people.ViewFunc, sent [2]fhir.Number) (pair [2]fhir.Number, _ error) {
	for i, n := range sent {
		holder, err := view.Survivor(ctx, n)
		if errors.Is(err, people.ErrCircle) {
			continue
		}
		if err != nil {
			return pair, err
		}
		if holder.Known && !holder.Invalidated {
			pair[i] = holder.Number
		}
	}
	return pair, nil
}

// eitherIsDistinct is like areDistinct, but also sees a decision that is so far noted under only the second patient.
func (s *server) eitherIsDistinct(ctx context.Context, pair [2]fhir.Number) (bool, error) {
	distinct, err := s.areDistinct(ctx, pair[0], pair[1])
	if err != nil {
		return false, err
	}
	if distinct {
		return true, nil
	}
	return s.areDistinct(ctx, pair[1], pair[0])
}

// settleReports makes sure that each report under n is with both of its patients, or with neither if it has ended.
func (s *server) settleReports(ctx context.Context, n fhir.Number, reports []report) error {
	for _, r := range reports {
		if err := s.settleReport(ctx, n, r); err != nil {
			return err
		}
	}
	return nil
}

func (s *server) settleReport(ctx context.Context, n fhir.Number, r report) error {
	pair, err := survivors(ctx, s.env.Store.Within(0), r.Sent)
	if err != nil {
		return err
	}
	// A report without a reason is that of a number which was invalid for a while.
	ended := pair[0] == "" || pair[1] == "" || pair[0] == pair[1] || r.Reason == ""
	if !ended {
		if ended, err = s.eitherIsDistinct(ctx, pair); err != nil {
			return err
		}
	}
	if !ended {
		// Both copies exist before an outdated one goes, so an interruption loses nothing.
		current := r
		current.Other = pair[1]
		if err := s.update(ctx, pair[0], func(first *state) { first.addReport(current) }); err != nil {
			return err
		}
		if err := s.update(ctx, pair[1], func(second *state) { second.addReport(current.reversed(pair[0])) }); err != nil {
			return err
		}
		if pair == [2]fhir.Number{n, r.Other} {
			return nil
		}
	}

	// This copy goes last, because it is what leads a repeated check to the other.
	if err := s.update(ctx, r.Other, func(theirs *state) { theirs.removeReport(r.reversed(n)) }); err != nil {
		return err
	}
	return s.update(ctx, n, func(mine *state) { mine.removeReport(r) })
}
