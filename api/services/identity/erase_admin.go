package identity

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

func (s *server) adminCalls() []service.AdminCall {
	return []service.AdminCall{
		{Pattern: "POST /admin/v1/erasures/plan", Handle: s.previewErasure},
		{Pattern: "POST /admin/v1/erasures", Handle: s.erase},
		{Pattern: "POST /admin/v1/holds/list", Handle: s.listHolds},
		{Pattern: "POST /admin/v1/holds", Handle: s.placeHold},
		{Pattern: "POST /admin/v1/holds/release", Handle: s.releaseHold},
	}
}

// operator returns the caller of the audit entries that precede an erasure.
func operator() access.Caller { return access.Caller{Mode: "operator", Application: "admin"} }

// maxOperatorText limits an operator's reason or reference, in bytes.
const maxOperatorText = 200

// operatorText trims a required text, and checks that it fits on a line of the audit log.
func operatorText(name, text string) (string, error) {
	text = strings.TrimSpace(text)
	if text == "" || len(text) > maxOperatorText || strings.ContainsFunc(text, func(c rune) bool { return c < ' ' }) {
		reason := fmt.Sprintf("the %s must be one line of 1 to %d bytes", name, maxOperatorText)
		return "", &service.BadOperationError{Reason: reason}
	}
	return text, nil
}

// operatorNumber reads the NHS number of an admin request, and adds it to the request's audit entry.
func (s *server) operatorNumber(ctx context.Context, text string) (fhir.Number, error) {
	n, valid := fhir.ReadNumber(text)
	if !valid {
		return "", &service.BadOperationError{Reason: "an NHS number has ten digits, and the last one checks the others"}
	}
	service.AdminAudit(ctx).AddPatient(record.Subject(n))
	return n, nil
}

// erasurePlan is what an erasure would do. It has no address or contact details.
type erasurePlan struct {
	Numbers []plannedNumber `json:"numbers"`
	Holds   []people.Hold   `json:"holds,omitempty"`
	// OtherIdentity reports that the person has a former or a new identity, which the erasure does not cover.
	OtherIdentity bool `json:"otherIdentity,omitempty"`
	// Undecided lists the review lists with records that may be either the person's or another patient's.
	Undecided []undecidedRecords `json:"undecided,omitempty"`
	// Confirm is the code that starts the erasure. It is empty if there is a hold, or nothing to erase.
	Confirm string `json:"confirm,omitempty"`

	op operation
	// related lists the numbers that may have been merged with one of the person's.
	related []fhir.Number
}

// plannedNumber describes what is stored under one NHS number.
type plannedNumber struct {
	NHSNumber string `json:"nhsNumber"`
	// Family and BirthDate let the operator check whose number it is. They are empty without a Patient.
	Family    string `json:"family,omitempty"`
	BirthDate string `json:"birthDate,omitempty"`
	Erased    bool   `json:"erased,omitempty"`
	// Records counts the records of each kind, up to maxCounted.
	Records map[string]int `json:"records"`
}

// planErasure reads all numbers of n's patient, starting with the surviving one. The plan's code depends on the numbers,
// their Patients and their locks, so it confirms an erasure only of the person whom the operator saw.
func (s *server) planErasure(ctx context.Context, n fhir.Number) (plan erasurePlan, err error) {
	view := people.ViewFunc(s.env.Store.View)
	survivor, err := view.Survivor(ctx, n)
	if err == nil {
		plan.op = operation{Kind: kindErase, Application: operator().Application, Number: survivor.Number}
		err = view.Each(ctx, survivor.Number, func(r record.Reader, h people.Holder) error {
			return s.planNumber(r, h, &plan)
		})
	}
	switch {
	case errors.Is(err, people.ErrCircle):
		return plan, rest.BusinessRule("The merges of this NHS number form a cycle: have the back office unmerge it first")
	case err != nil:
		return plan, err
	case plan.op.Erases[0].Into != "":
		return plan, changed()
	case !slices.Contains(plan.op.numbers(), n):
		return plan, rest.BusinessRule("The surviving record does not list this NHS number: load its merge again first")
	}
	if len(plan.Holds) == 0 && slices.ContainsFunc(plan.Numbers, func(p plannedNumber) bool { return !p.Erased }) {
		sum := sha256.Sum256(fmt.Append(nil, plan.op.Erases, plan.op.Locks, plan.op.ListVersion))
		plan.Confirm = base32.StdEncoding.EncodeToString(sum[:5])
	}
	err = s.planOthers(ctx, &plan)
	return plan, err
}

// planNumber adds one number to a plan.
func (s *server) planNumber(r record.Reader, h people.Holder, plan *erasurePlan) error {
	subject := record.Subject(h.Number)
	l, lockVersion, lockErr := locks.Get(r, lockKey(subject))
	patient, _, patientErr := r.Get(people.Key(h.Number))
	decision, decisionErr := people.DecisionOf(r, h.Number)
	list, listErr := people.MergeListOf(r, h.Number)
	holds, holdsErr := people.HoldsOf(r, h.Number)
	_, former, formerErr := links.Get(r, links.Key(subject, formerLink))
	counts, countErr := s.countErasable(r, subject)
	others, othersErr := people.NotDuplicates(r, h.Number)
	if err := cmp.Or(lockErr, patientErr, decisionErr, listErr, holdsErr, formerErr, countErr, othersErr); err != nil {
		return err
	}
	if l.Operation != "" {
		return busy()
	}
	if h.Number == plan.op.Number {
		plan.op.ListVersion = list.Version
	}
	plan.op.Locks = append(plan.op.Locks, plannedLock{h.Number, lockVersion})
	plan.op.Erases = append(plan.op.Erases, erasedNumber{h.Number, h.Into, patient.Version})
	details := people.DemographicsOf(patient.Body)
	plan.Numbers = append(plan.Numbers, plannedNumber{
		NHSNumber: string(h.Number), Family: strings.Clone(details.Family), BirthDate: strings.Clone(details.Birth),
		Erased: decision.Kind == people.DecidedErasure, Records: counts,
	})
	plan.related = slices.Concat(plan.related, list.Numbers, others)
	plan.Holds = people.JoinHolds(plan.Holds, holds)
	plan.OtherIdentity = plan.OtherIdentity || former != 0 || decision.Kind == people.DecidedNewIdentity
	return nil
}

// countErasable counts a subject's records of the kinds that clients or operators can see.
func (s *server) countErasable(r record.Reader, subject record.Subject) (map[string]int, error) {
	counts := map[string]int{}
	for _, kind := range s.erasable.Personal() {
		for rec, err := range r.Scan(subject, kind.Table) {
			if err != nil {
				return nil, err
			}
			if counts[kind.Description] == maxCounted {
				break
			}
			if isContent(rec) {
				counts[kind.Description]++
			}
		}
	}
	return counts, nil
}

// previewErasure is the dry run of an erasure.
func (s *server) previewErasure(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var req struct {
		NHSNumber string `json:"nhsNumber"`
	}
	if err := service.DecodeOperation(body, &req); err != nil {
		return nil, err
	}
	n, err := s.operatorNumber(ctx, req.NHSNumber)
	if err != nil {
		return nil, err
	}
	return s.planErasure(ctx, n)
}

// erasureStatus is the response to a request for an erasure.
type erasureStatus struct {
	ID string `json:"id"`
	// Finished reports that the records under the person's numbers are gone. Otherwise the erasure continues by itself.
	Finished bool `json:"finished"`
}

// erase starts the erasure that a dry run has described. A repeated request reports the same erasure.
func (s *server) erase(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var req struct {
		NHSNumber string `json:"nhsNumber"`
		Reason    string `json:"reason"`
		Confirm   string `json:"confirm"`
	}
	if err := service.DecodeOperation(body, &req); err != nil {
		return nil, err
	}
	n, numberErr := s.operatorNumber(ctx, req.NHSNumber)
	reason, reasonErr := operatorText("reason", req.Reason)
	code := strings.ToUpper(strings.TrimSpace(req.Confirm))
	sum := sha256.Sum256([]byte(kindErase + "/" + string(n) + "/" + code))
	id, idErr := service.NewUUID(bytes.NewReader(sum[:]))
	public, publicErr := service.NewUUID(s.env.Random)
	if err := cmp.Or(numberErr, reasonErr, idErr, publicErr); err != nil {
		return nil, err
	}
	plan, failed := s.planErasure(ctx, n)
	plan.op.Erasure = public
	if failed == nil {
		failed = s.admitErasure(ctx, plan, code, public+" "+reason)
	}
	p := &planner{server: s, store: s.env.Store, op: plan.op}
	p.op.By = attribution{Reason: reason, At: s.env.Now().UTC()}
	op, err := p.start(ctx, id, failed)
	public = cmp.Or(op.Erasure, id)
	service.AdminAudit(ctx).SetTarget(public, reason)
	if err != nil {
		return nil, err
	}
	if op = s.driveFor(ctx, p.store, id, op); op.Rejection != nil {
		return nil, op.Rejection
	}
	return erasureStatus{public, op.Finished}, nil
}

// admitErasure checks that the operator has confirmed this plan, and writes the audit entry. That entry precedes the
// erasure, whereas a crash could lose the request's own.
func (s *server) admitErasure(ctx context.Context, plan erasurePlan, code, target string) error {
	switch {
	case len(plan.Holds) > 0:
		return rest.Error(409, "conflict", "The person is under a legal hold, so nothing was erased")
	case plan.Confirm == "":
		return rest.Error(409, "conflict", "The person has already been erased")
	case code != plan.Confirm:
		return rest.Error(409, "conflict",
			"The code is not that of this person's record as it is now, so nothing was erased: repeat the dry run")
	}
	var subjects []record.Subject
	for _, n := range plan.op.numbers() {
		subjects = append(subjects, record.Subject(n))
	}
	_, err := s.env.Server.AuditWrite(ctx, "ErasePerson "+target, operator(), subjects) // the request has its own receipt
	return err
}
