package retrieval

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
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

const (
	// maxPatients limits the patients of one document, and maxNumbers the NHS numbers in one request.
	maxPatients = 4
	maxNumbers  = 256
	// readsAtOnce limits a request's concurrent reads of patients.
	readsAtOnce = 16
)

// patient holds what the proxy needs to know about the holder of an NHS number.
type patient struct {
	people.Holder
	practice string
}

// checkPatients adds the patients that a request concerns to its audit entry, and rejects it if it may not proceed.
//
// The target selects the rule, since the sender could name any interaction whose address covers it. The URL of a pointer
// has the rule of documents. Under every rule, each NHS number in the request must also be that of a patient who is not
// restricted, or of the patient whose record is being migrated.
func (s *server) checkPatients(ctx context.Context, c service.HTTPCall, q *request) error {
	document, err := s.isDocument(ctx, c, q)
	if err != nil {
		return err
	}
	var checked []record.Subject
	if document {
		checked, err = s.checkDocument(ctx, c, q)
	} else {
		checked, err = s.checkOperation(ctx, c, q)
	}
	named, invalid := namedNumbers(q)
	named = slices.DeleteFunc(named, func(n record.Subject) bool { return slices.Contains(checked, n) })
	patients, failed := s.readPatients(ctx, c, named)
	return cmp.Or(err, invalid, failed, permitAll(patients))
}

// isDocument reports whether a request is for a document. If it names another interaction but has the URL of a pointer,
// it is audited as a retrieval.
func (s *server) isDocument(ctx context.Context, c service.HTTPCall, q *request) (bool, error) {
	if q.callsRecordOperation() {
		return false, nil
	}
	if err := s.awaitBackfill(ctx, c); err != nil || q.interaction == directory.DocumentInteraction {
		return true, err
	}
	subjects, exists, err := s.SubjectsOfURLs(ctx, s.env.Store, q.spellings())
	if err != nil || !exists {
		return false, err
	}
	c.Relay().Describe(retrieveDocument, q.header.Get(headerTrace), false)
	if q.method != http.MethodGet {
		auditAll(c, subjects)
		c.Response().SetHeader("Allow", http.MethodGet)
		return true, wrongMethod()
	}
	return true, nil
}

// checkDocument applies the rule of documents, and returns the NHS numbers of the pointers that the sender may read.
func (s *server) checkDocument(ctx context.Context, c service.HTTPCall, q *request) ([]record.Subject, error) {
	numbers, err := s.DocumentSubjects(ctx, s.env.Store, service.DocumentQuery{
		URL: q.target, Custodians: q.custodians, Application: q.sender.Application, Organisation: q.sender.ODS,
	})
	if err != nil {
		return nil, err
	}
	if len(numbers) == 0 { // the attempt belongs in the access records of the other pointers' patients
		subjects, _, err := s.SubjectsOfURLs(ctx, s.env.Store, q.spellings())
		auditAll(c, subjects)
		return nil, cmp.Or(err, forbidden(pointerCheckFailed))
	}
	patients, err := s.readPatients(ctx, c, numbers)
	if err != nil {
		return numbers, err
	}
	survivors := map[fhir.Number]bool{}
	for _, p := range patients {
		survivors[p.Number] = true
	}
	if len(survivors) > maxPatients {
		return numbers, forbidden(pointerCheckFailed)
	}
	if claim := q.claims.patient; claim != nil {
		n, valid := numberInToken(claim.Str())
		if !valid {
			return numbers, forbidden(pointerCheckFailed)
		}
		if requester, err := s.readPatient(ctx, n, false); err != nil {
			return numbers, err
		} else if len(survivors) > 1 || !survivors[requester.Number] {
			return numbers, forbidden(pointerCheckFailed)
		}
	}
	return numbers, permitAll(patients)
}

// checkOperation applies the rule of the structured record operations, and returns the NHS number of their patient. It
// returns none for other requests.
func (s *server) checkOperation(ctx context.Context, c service.HTTPCall, q *request) ([]record.Subject, error) {
	n, err := operationNumber(q)
	if err != nil || n == "" {
		return nil, err
	}
	c.Audit().AddPatient(record.Subject(n))
	p, err := s.readPatient(ctx, n, q.interaction == migrateRecord)
	return []record.Subject{record.Subject(n)}, cmp.Or(err, p.permits(q.interaction, q.sender.ODS))
}

func auditAll(c service.HTTPCall, numbers []record.Subject) {
	for _, n := range numbers {
		c.Audit().AddPatient(n)
	}
}

// readPatients adds NHS numbers to the audit entry, and reads their patients.
func (s *server) readPatients(ctx context.Context, c service.HTTPCall, numbers []record.Subject) ([]patient, error) {
	auditAll(c, numbers)
	patients := make([]patient, len(numbers))
	return patients, service.Parallel(ctx, len(numbers), readsAtOnce, func(ctx context.Context, i int) (err error) {
		patients[i], err = s.readPatient(ctx, fhir.Number(numbers[i]), false)
		return err
	})
}

// permitAll returns the reason why a request that migrates no record may not concern the patients, or nil.
func permitAll(patients []patient) error {
	for _, p := range patients {
		if err := p.permits("", ""); err != nil {
			return err
		}
	}
	return nil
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
