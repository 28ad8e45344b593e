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
	// Number is the NHS number to update. After a merge it is the surviving number.
	Number string
	// Requested is the number in the path, which access checks use. It defaults to Number.
	Requested   string
	IfMatch     string
	ContentType string
	Body        []byte
	// Now is cluster time.
	Now time.Time
	// RequestID identifies retries. If it is zero, no outcome is stored.
	RequestID record.RequestID
	// NewID returns an object ID for an added item. It need not be unique.
	NewID func() string
	// If set, IsClosed reports whether the directory lists an organisation as closed.
	IsClosed func(code string) (bool, error)
}

// Rule applies the patch to the transaction's subject atomically, as one new version. It checks, in this order, the
// number, If-Match, the content type, access, existence, the envelope, the version and the operations.
//
// After a *people.SupersededError it runs again for the surviving number. If-Match must then name the surviving
// record's version, which is what a read of the old number returns.
func (req PatchRequest) Rule(tx *txn.Tx) (fhir.Response, error) {
	req.Number = string(tx.Subject())
	n, err := req.admit()
	if err != nil {
		return fhir.Response{}, err
	}
	rec, a, err := person(tx.Get(people.Key(n)))
	if err != nil {
		return fhir.Response{}, err
	}
	patches, err := parsePatches(req.Body)
	if err != nil {
		return fhir.Response{}, err
	}
	if err := checkVersion(req.IfMatch, rec.Version); err != nil {
		return fhir.Response{}, err
	}
	if a.Security != people.Unrestricted && !req.Caller.Privileged {
		return fhir.Response{}, issues.ForbiddenUpdate("updates to a restricted patient are not permitted")
	}
	version := tx.NextVersion(rec.Key, rec.Version)
	before, after, err := patched(rec, version, a.Security, patches, req)
	if a.Security != people.Unrestricted {
		err = withoutDiagnostics(err)
	}
	if err != nil {
		return fhir.Response{}, err
	}
	tx.Emit(facts(n, version, before, after, people.Status{}, people.Status{}, req.Now, nil)...)
	return req.decide(tx, n, rec, after.JSON())
}

// withoutDiagnostics removes the diagnostics from an error, because they may quote stored data. A caller who may update a
// restricted patient may still not see the whole record. FORBIDDEN_UPDATE errors are returned unchanged.
func withoutDiagnostics(err error) error {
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
	_, err := AuthoriseNumber(OpUpdate, req.Caller, requested)
	return n, err
}

// patched returns a stored Patient and its next version.
func patched(rec record.Record, version uint64, of people.Security, patches []*fhir.Value, req PatchRequest) (before, after *fhir.Value, err error) {
	// The public API validates every op before any path.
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
	rest := removeHidden(tree, req.Caller.Attributes)
	if of != people.Unrestricted {
		visibleFirst(tree, viewOf(req.Caller, of))
	}
	u := &update{
		req: req, operations: operations,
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
	rest.restore(tree)
	meta := tree.Get("meta")
	if meta == nil {
		meta = fhir.NewObject()
		tree.Set("meta", meta)
	}
	meta.Set("versionId", fhir.NewString(strconv.FormatUint(version, 10)))
	return u.before, tree, nil
}

// decide writes the patched body and the register, and returns the response.
func (req *PatchRequest) decide(tx *txn.Tx, n fhir.Number, rec record.Record, body []byte) (fhir.Response, error) {
	registerKey := record.Key{Subject: rec.Key.Subject, Table: record.Register}
	stored, _, err := tx.Get(registerKey)
	if err != nil {
		return fhir.Response{}, err
	}
	register, err := DecodeRegister(stored.Body)
	if err != nil {
		return fhir.Response{}, err
	}
	next := Person{
		Number: n, Version: tx.NextVersion(rec.Key, rec.Version), Body: body, Now: req.Now,
		Register: register, Before: rec, RegisterBefore: stored, keepsFormer: true,
	}
	writes, err := PersonWrites(next)
	if err != nil {
		return fhir.Response{}, err
	}
	made := record.Record{Attributes: writes[0].Attributes, Body: body}
	view, err := view(req.Caller, made, made)
	tx.BlindWrite(writes...)
	tx.SetOutcome(req.RequestID, record.Outcome{Status: 200, Version: next.Version, Subject: rec.Key.Subject})
	return fhir.Response{Status: 200, Version: next.Version, Body: view}, err
}
