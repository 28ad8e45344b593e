package retrieval

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// The GP Connect operations whose body names the patient, and their interactions.
const (
	getOperation     = "gpc.getstructuredrecord"
	migrateOperation = "gpc.migratestructuredrecord"
	operationPrefix  = "urn:nhs:names:services:gpconnect:fhir:operation:"
	getRecord        = operationPrefix + getOperation + "-1"
	migrateRecord    = operationPrefix + migrateOperation + "-1"
)

// maxPatients limits the patients that one request may concern.
const maxPatients = 4

// patient holds what the proxy needs to know about the holder of an NHS number.
type patient struct {
	people.Holder
	practice string
}

// checkPatients adds the patients that a request concerns to its audit entry, and rejects it if it may not proceed.
func (s *server) checkPatients(ctx context.Context, c service.HTTPCall, q *request) error {
	numbers, err := s.numbersOf(ctx, c, q)
	if err != nil {
		return err
	}
	var survivors []fhir.Number
	var rejection error
	for _, n := range numbers {
		c.Audit().AddPatient(n)
		p, err := s.readPatient(ctx, fhir.Number(n), q.interaction == migrateRecord)
		if err != nil {
			return err
		}
		if !slices.Contains(survivors, p.Number) {
			survivors = append(survivors, p.Number)
		}
		if rejection == nil {
			rejection = p.permits(q.interaction, q.sender.ODS)
		}
	}
	if q.interaction != directory.DocumentInteraction {
		return rejection
	}
	if len(survivors) == 0 || len(survivors) > maxPatients {
		return forbidden(pointerCheckFailed)
	}
	if claim := q.claims.patient; claim != nil {
		n, valid := numberInToken(claim.Str())
		if !valid {
			return forbidden(pointerCheckFailed)
		}
		if requester, err := s.readPatient(ctx, n, false); err != nil {
			return err
		} else if len(survivors) > 1 || survivors[0] != requester.Number {
			return forbidden(pointerCheckFailed)
		}
	}
	return rejection
}

// permits returns the reason why an organisation may not make a request about the patient, or nil. The proxy cannot
// redact a response, so a restricted patient's record may only move to their own practice.
func (p patient) permits(interaction, organisation string) error {
	switch migration := interaction == migrateRecord; {
	case p.Invalidated:
		return forbidden(patientSensitive)
	case migration && p.practice == organisation:
		return nil
	case p.Security.Stricter(people.Unrestricted) != people.Unrestricted:
		return forbidden(patientSensitive)
	case migration:
		return forbidden(noRelationship)
	}
	return nil
}

// readPatient follows merges from n, linearizably.
func (s *server) readPatient(ctx context.Context, n fhir.Number, withPractice bool) (p patient, err error) {
	view := func(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error {
		return s.env.Store.View(ctx, subject, func(r record.Reader) error {
			if withPractice { // the last view is that of the surviving number
				rec, _, err := r.Get(people.Key(fhir.Number(subject)))
				if err != nil {
					return err
				}
				p.practice = people.CurrentPractice(rec.Body, s.env.Now())
			}
			return fn(r)
		})
	}
	if p.Holder, err = people.ViewFunc(view).Survivor(ctx, n); errors.Is(err, people.ErrCircle) {
		p.Invalidated, err = true, nil
	}
	return p, err
}

// numbersOf returns the NHS numbers that a request concerns.
func (s *server) numbersOf(ctx context.Context, c service.HTTPCall, q *request) ([]record.Subject, error) {
	if q.interaction != directory.DocumentInteraction {
		return namedNumbers(q)
	}
	if err := s.awaitBackfill(ctx, c); err != nil {
		return nil, err
	}
	return s.DocumentSubjects(ctx, s.env.Store, service.DocumentQuery{
		URL: q.target, Custodians: q.custodians, Application: q.sender.Application, Organisation: q.sender.ODS,
	})
}

// awaitBackfill fails until all pointers are indexed, because a search could miss that of a restricted patient. A new
// cluster has none but still takes a moment, so a node's first requests wait.
func (s *server) awaitBackfill(ctx context.Context, c service.HTTPCall) error {
	for !s.backfilled.Load() {
		switch done, err := s.env.Cluster.Backfilled(ctx, s.Backfill.Name); {
		case err != nil:
			return err
		case done:
			s.backfilled.Store(true)
		case time.Since(s.firstWait()) > checkTimeout || service.Pause(ctx, 50*time.Millisecond) != nil:
			c.Response().SetHeader("Retry-After", "5")
			return reject(http.StatusServiceUnavailable, "POINTERS_ARE_BEING_INDEXED")
		}
	}
	return nil
}

// namedNumbers returns the NHS numbers in the body or query of a request that is not for a document.
func namedNumbers(q *request) ([]record.Subject, error) {
	// Interactions often share an address, so a sender could otherwise avoid an operation's rule by naming another.
	path := strings.ToLower(directory.Unescape(q.url.Opaque))
	if strings.Contains(path, getOperation) && q.interaction != getRecord ||
		strings.Contains(path, migrateOperation) && q.interaction != migrateRecord || q.posesAsOtherInteraction() {
		return nil, badHeader(headerInteraction)
	}
	numbers, limit := numbersInQuery(q.url.RawQuery), maxPatients
	if q.interaction == getRecord || q.interaction == migrateRecord {
		n, valid := fhir.ParseNumber(strings.Join(numbersInBody(q.body), ","))
		if !valid {
			return nil, reject(http.StatusBadRequest, invalidNumber)
		}
		numbers, limit = append(numbers, record.Subject(n)), 1
	}
	slices.Sort(numbers)
	if numbers = slices.Compact(numbers); len(numbers) > limit {
		return nil, reject(http.StatusBadRequest, invalidNumber)
	}
	return numbers, nil
}

// posesAsOtherInteraction reports whether a request that does not name the document interaction is for a document.
func (q *request) posesAsOtherInteraction() bool {
	documents, _ := q.receiver.Interaction(directory.DocumentInteraction)
	if !mayBeUnder(documents.Address, q.target) {
		return false
	}
	if named, _ := q.receiver.Interaction(q.interaction); !mayBeUnder(documents.Address, named.Address) {
		return true
	}
	// Every target of this interaction is under the document address, so only the method can distinguish the two.
	return (q.interaction == getRecord || q.interaction == migrateRecord) && q.method != http.MethodPost
}

// mayBeUnder reports whether a lenient server could take a target to be at or under an address.
func mayBeUnder(address, target string) bool {
	base, valid := directory.ResolveTarget(address, address)
	if !valid {
		return false
	}
	u, sameOrigin := directory.ResolveTarget(base.Scheme+"://"+base.Host, target)
	return sameOrigin && strings.HasPrefix(lenientPath(u.Opaque), lenientPath(base.Opaque))
}

// lenientPath returns a path in lower case, without escapes, parameters or empty segments, and with a slash after each
// segment. The path must come from ResolveTarget, which limits the layers of escapes.
func lenientPath(path string) string {
	for previous := ""; path != previous; {
		previous, path = path, directory.Unescape(path)
	}
	var plain strings.Builder
	for segment := range strings.SplitSeq(strings.ToLower(path), "/") {
		name, _, _ := strings.Cut(segment, ";")
		if name = strings.Trim(name, " ."); name != "" {
			plain.WriteString(name + "/")
		}
	}
	return plain.String()
}

// numbersInQuery returns the NHS numbers in identifier parameters, including chained ones such as patient.identifier.
// Unlike url.ParseQuery, it does not skip malformed parameters, which the provider might accept.
func numbersInQuery(query string) (numbers []record.Subject) {
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' || r == ';' }) {
		name, value, _ := strings.Cut(directory.Unescape(strings.ReplaceAll(pair, "+", " ")), "=")
		if !strings.Contains(strings.ToLower(name), "identifier") {
			continue
		}
		for token := range strings.SplitSeq(value, ",") {
			if n, ok := numberInToken(token); ok {
				numbers = append(numbers, record.Subject(n))
			}
		}
	}
	return numbers
}

// numberInToken reads an NHS number that stands alone or follows its system and a bar.
func numberInToken(token string) (fhir.Number, bool) {
	bar := strings.LastIndexByte(token, '|')
	if bar > 0 && !strings.Contains(strings.ToLower(token[:bar]), "nhs-number") {
		return "", false
	}
	return fhir.ReadNumber(token[bar+1:])
}

// numberParameter is the parameter of a GP Connect operation that identifies the patient.
const numberParameter = "patientNHSNumber"

// numbersInBody returns every value of numberParameter in a Parameters resource, or none if that is malformed.
func numbersInBody(body []byte) (values []string) {
	body = bytes.TrimLeft(body, "\ufeff \t\r\n")
	if bytes.HasPrefix(body, []byte("<")) {
		return numbersInXML(body)
	}
	resource, err := fhir.ParseJSON(body)
	if err != nil {
		return nil
	}
	for _, p := range resource.Get("parameter").List() {
		if strings.EqualFold(p.Get("name").Str(), numberParameter) {
			values = append(values, p.Get("valueIdentifier").Get("value").Str())
		}
	}
	return values
}

// numbersInXML is numbersInBody for XML. It collects repeated elements and attributes, and rejects a DTD or a second
// root, so that the provider cannot read another number than the one that was checked.
func numbersInXML(body []byte) (values []string) {
	type primitive struct {
		Values []string `xml:"value,attr"`
	}
	var resource struct {
		Parameters []struct {
			Name       primitive `xml:"name"`
			Identifier primitive `xml:"valueIdentifier>value"`
		} `xml:"parameter"`
	}
	decoder := xml.NewDecoder(bytes.NewReader(body))
	if bytes.Contains(body, []byte("<!DOCTYPE")) || decoder.Decode(&resource) != nil || decoder.Decode(&struct{}{}) != io.EOF {
		return nil
	}
	for _, p := range resource.Parameters {
		if slices.ContainsFunc(p.Name.Values, func(name string) bool { return strings.EqualFold(name, numberParameter) }) {
			values = append(values, strings.Join(p.Identifier.Values, ","))
		}
	}
	return values
}
