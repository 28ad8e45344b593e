package rest

import (
	"bytes"
	"cmp"
	"context"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Reference returns a reference by identifier.
func Reference(system, value string) *fhir.Value {
	return fhir.Object("identifier", fhir.Object("system", system, "value", value))
}

// Instant formats a time in UTC, to the millisecond.
func Instant(t time.Time) *fhir.Value {
	return fhir.NewString(t.UTC().Format("2006-01-02T15:04:05.000Z"))
}

// Stamp sets the id, meta.versionId and meta.lastUpdated of a valid resource.
func Stamp(resource *fhir.Value, id string, version uint64, now time.Time) {
	meta := cmp.Or(resource.Get("meta"), fhir.NewObject())
	meta.Set("versionId", fhir.NewString(strconv.FormatUint(version, 10)))
	meta.Set("lastUpdated", Instant(now))
	head := fhir.Object("resourceType", resource.Get("resourceType"), "id", id, "meta", meta)
	for _, p := range head.Properties {
		resource.Delete(p.Name)
	}
	resource.Properties = append(head.Properties, resource.Properties...)
}

// Decode parses a stored resource. The result shares no memory with the record.
func Decode(body []byte) (*fhir.Value, error) {
	resource, err := fhir.ParseJSON(bytes.Clone(body))
	if err != nil {
		return nil, txn.ErrCorrupt
	}
	return resource, nil
}

// Locate returns the NHS number under which the resource with an ID was created. The alias's kind is the resource type.
func Locate(ctx context.Context, view people.ViewFunc, name alias.Name) (n fhir.Number, err error) {
	if !fhir.IsUUID(name.ID) {
		return "", NotFound(name.Kind)
	}
	err = view(ctx, name.Subject(), func(r record.Reader) error {
		a, found, err := alias.Locate(r, name)
		n = fhir.Number(a.Person)
		if err == nil && !found {
			return NotFound(name.Kind)
		}
		return err
	})
	return n, err
}

// Resolve is like people.Resolve, but rejects a patient who names another patient, and an unknown or invalidated number.
func Resolve(ctx context.Context, view people.ViewFunc, caller access.Caller, n fhir.Number,
	visit func(record.Reader, people.Holder) error) (people.Patient, error) {
	p, err := people.Resolve(ctx, view, caller, n, visit)
	switch {
	case err != nil:
	case p.OtherPatient:
		err = OtherPatient()
	case !p.Known || p.Invalidated:
		err = NotFound("patient")
	}
	return p, err
}

// RequireUnchanged makes a transaction depend on the status of a surviving number that was resolved before it began. If
// the patient has since been merged, invalidated or given another confidentiality, it returns a retryable error.
func RequireUnchanged(tx *txn.Tx, was people.Holder) error {
	is, err := people.HolderOf(tx, was.Number)
	if err == nil && (is.Into != "" || is.Invalidated != was.Invalidated || is.Security != was.Security) {
		return alias.ErrContended
	}
	return err
}

// Version returns a copy of the body of one version of a record whose history is kept.
func Version(r record.Reader, key record.Key, version uint64) ([]byte, error) {
	for rec, err := range r.History(key) {
		if err != nil || rec.Version == version {
			return bytes.Clone(rec.Body), err
		}
	}
	return nil, NotFound("version")
}

// Signal is a CloudEvent about the patient of a transaction.
type Signal struct {
	ID, Source, Type string
	// URL is the address of the resource that the signal announces.
	URL string
	// If set, Filtering holds the attributes by which subscriptions can filter.
	Filtering *fhir.Value
}

// Emit publishes the signal atomically with the transaction. It is not delivered if the patient is restricted.
func (s Signal) Emit(tx *txn.Tx, now time.Time) {
	event := fhir.Object("specversion", "1.0", "id", s.ID, "source", s.Source, "type", s.Type, "time", Instant(now),
		"subject", string(tx.Subject()), "dataref", s.URL, "filtering", s.Filtering)
	tx.Emit(fact.Fact{Kind: fact.Signal, Subject: tx.Subject(), Detail: event.JSON()}.Event())
}
