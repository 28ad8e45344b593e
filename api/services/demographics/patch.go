package demographics

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// PatchRequest is a PATCH /Patient/{number}.
type PatchRequest struct {
	Caller access.Caller
	// Number is the one to change: that of the path, or the retained one to which it led.
	Number string
	// Requested is the number of the path, by which a patient's access is judged; empty
	// when it is Number.
	Requested   string
	IfMatch     string
	ContentType string
	Body        []byte
	// Now is cluster time.
	Now time.Time
	// RequestID is remembered with the outcome; zero remembers nothing.
	RequestID record.RequestID
	// NewID makes an object id for an added item. It may give one that is taken already.
	NewID func() string
}

// Rule decides an update (contract 1.9) of the record of n: all operations or none, one version on.
//
// Its checks come in the order of contract 1.2: number, If-Match, content type,
// access, existence, patches, version, operations. A client's error is an
// *fhir.Issue. Upon *SupersededError the caller asks again with n the retained
// number: If-Match then has to name the retained record's version, which a client that
// has read the old number holds; any other gets 409.
func (req PatchRequest) Rule(tx *txn.Tx) (fhir.Answer, error) {
	req.Number = string(tx.Subject())
	n, err := req.admit()
	if err != nil {
		return fhir.Answer{}, err
	}
	rec, a, err := person(tx.Get(people.Key(n)))
	if err != nil {
		return fhir.Answer{}, err
	}
	patches, err := parsePatches(req.Body)
	if err != nil {
		return fhir.Answer{}, err
	}
	if err := checkVersion(req.IfMatch, rec.Version); err != nil {
		return fhir.Answer{}, err
	}
	if a.Security != people.Unrestricted && !req.Caller.Privileged {
		return fhir.Answer{}, issues.ForbiddenUpdate("updates to a restricted patient are not permitted")
	}
	before, after, err := patched(rec, a.Security, patches, req)
	if a.Security != people.Unrestricted {
		err = untold(err)
	}
	if err != nil {
		return fhir.Answer{}, err
	}
	tx.Emit(facts(n, rec.Version+1, before, after, people.Status{}, people.Status{})...)
	return req.decide(tx, n, rec, after.JSON())
}

// untold takes the reason out of a refusal that may quote what is stored: who may update a restricted
// person is not shown all of it for that. What is forbidden is said without.
func untold(err error) error {
	var refusal *fhir.Issue
	if !errors.As(err, &refusal) || refusal.Coding.Code == string(issues.CodeForbiddenUpdate) {
		return err
	}
	short := *refusal
	short.Diagnostics = "Invalid update with error - the reason is not told of a restricted patient"
	return &short
}

func (req *PatchRequest) admit() (fhir.Number, error) {
	n, ok := fhir.ParseNumber(req.Number)
	if !ok {
		return "", issues.InvalidResourceID()
	}
	if err := checkUpdateHeaders(req.IfMatch, req.ContentType); err != nil {
		return "", err
	}
	requested := req.Requested
	if requested == "" {
		requested = req.Number
	}
	_, err := Asked(OpUpdate, req.Caller, requested)
	return n, err
}

// patched returns a stored Patient and its next version.
func patched(rec record.Record, of people.Security, patches []*fhir.Value, req PatchRequest) (before, after *fhir.Value, err error) {
	// The op of every operation is looked at before any path (contract 1.9.1).
	for i, p := range patches {
		if err := checkOp(p, strconv.Itoa(i)); err != nil {
			return nil, nil, err
		}
	}
	operations := make([]fhir.PatchOperation, len(patches))
	for i, p := range patches {
		o, err := parseOperation(p, strconv.Itoa(i))
		if err != nil {
			return nil, nil, err
		}
		operations[i] = o
	}
	tree, err := fhir.ParseJSON(rec.Body)
	if err != nil {
		return nil, nil, fmt.Errorf("demographics: stored Patient: %w", err)
	}
	canonicalURLs(tree)
	rest := conceal(tree, req.Caller.Attributes)
	if of != people.Unrestricted {
		countedFirst(tree, viewOf(req.Caller, of))
	}
	u := &update{
		req: req, today: fhir.BritishTime(req.Now).Truncate(24 * time.Hour), operations: operations,
		tree: tree, before: tree.Clone(), origins: map[*fhir.Value]*fhir.Value{},
	}
	for _, list := range baseLists() {
		was := u.before.Get(list).List()
		for i, item := range tree.Get(list).List() {
			u.origins[item] = was[i]
			if lines := item.Get("line"); lines != nil {
				u.origins[lines] = was[i].Get("line")
			}
		}
	}
	if err := u.run(); err != nil {
		return nil, nil, err
	}
	rest.reveal(tree)
	meta := tree.Get("meta")
	if meta == nil {
		meta = fhir.NewObject()
		tree.Set("meta", meta)
	}
	meta.Set("versionId", fhir.NewString(strconv.FormatUint(rec.Version+1, 10)))
	return u.before, tree, nil
}

// decide turns the new body into the mutation and the answer.
func (req *PatchRequest) decide(tx *txn.Tx, n fhir.Number, rec record.Record, body []byte) (fhir.Answer, error) {
	registerKey := record.Key{Subject: rec.Key.Subject, Table: record.Register}
	stored, _, err := tx.Get(registerKey)
	if err != nil {
		return fhir.Answer{}, err
	}
	register, err := DecodeRegister(stored.Body)
	if err != nil {
		return fhir.Answer{}, err
	}
	next := Person{
		Number: n, Version: rec.Version + 1, Body: body, Now: req.Now,
		Register: nextRegister(register, rec.Body, body), Before: rec, RegisterBefore: stored,
	}
	writes, err := PersonWrites(next)
	if err != nil {
		return fhir.Answer{}, err
	}
	made := record.Record{Attributes: writes[0].Attributes, Body: body}
	view, err := View(req.Caller, made, made)
	tx.BlindWrite(writes...)
	tx.SetOutcome(req.RequestID, record.Outcome{Status: 200, Version: next.Version, Subject: rec.Key.Subject})
	return fhir.Answer{Status: 200, Version: next.Version, Body: view}, err
}
