package registration

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// completion holds what the completion of an application needs from outside its transaction.
type completion struct {
	transferID alias.Name
	// previous is the patient's practice. holder is its open successor if it has closed, and "" if there is none.
	previous, holder string
	// rejection is the directory's objection to the new practice. The transaction reports it, so that a retry skips it.
	rejection error
}

// prepareCompletion asks the directory about both practices. The transfer will be stored under the given number.
func (s *server) prepareCompletion(ctx context.Context, a applicant, t task, under record.Subject,
	now time.Time) (c completion, err error) {
	c.previous = people.CurrentPractice(a.body, now)
	_, c.rejection = s.checkListing(ctx, t.organisation("owner")) // the application has had the warning
	if c.holder, err = directory.Recipient(ctx, s.env.Store.View, c.previous, now); err != nil {
		return c, err
	}
	c.transferID, err = alias.NewIDInSlot(s.env.Random, taskRule.Type, "", under)
	return c, err
}

// complete changes the patient's practice, and asks the previous one, if any, for the record. It returns the
// application with a reference to that transfer.
func (s *server) complete(tx *txn.Tx, a applicant, t task, c completion, now time.Time) (task, error) {
	err := cmp.Or(a.checkAlive(), c.rejection)
	from, to := people.CurrentPractice(a.body, now), t.organisation("owner")
	switch {
	case err != nil:
	case from != c.previous:
		err = alias.ErrContended
	case tx.Subject() == record.Subject(a.Number):
		err = s.ChangePractice(tx, to, t.address(), now, s.env.Random)
	default:
		change := pendingChange{Survivor: a.Number, Version: a.version, From: from, To: to}
		if address := t.address(); address != nil {
			change.Address = address.JSON()
		}
		a.change.Steps = []ordering.Step{practiceStep.Under(a.Number, change)}
	}
	if err != nil || from == "" || from == to {
		return t, err
	}
	_, err = a.create(tx, c.transferID, fhir.Object("resourceType", "Task",
		"basedOn", fhir.Array(fhir.Object("reference", "Task/"+t.id)), "status", requested, "intent", "order",
		"code", fhir.Object("coding", fhir.Array(fhir.Object("system", codeSystem, "code", transfer))),
		"for", rest.Reference(people.NumberSystem, string(a.Number)),
		"requester", rest.Reference(rest.OrganisationSystem, to),
		"owner", rest.Reference(rest.OrganisationSystem, cmp.Or(c.holder, from))), to, now)
	return t.with("output", fhir.Array(fhir.Object("type", fhir.Object("text", transfer),
		"valueReference", fhir.Object("reference", "Task/"+c.transferID.ID)))), err
}

// pendingChange is the change to the surviving Patient that follows the completion of an application under a merged
// number. It is the argument of a practiceStep. Releases before 0.6 stored it as a record with a timer of its own.
type pendingChange struct {
	// Survivor, Version and From describe the Patient at the completion.
	Survivor fhir.Number     `json:"survivor"`
	Version  uint64          `json:"version"`
	From     string          `json:"from,omitempty"`
	To       string          `json:"to"`
	Address  json.RawMessage `json:"address,omitempty"`
}

var pendingChanges = txn.Table[pendingChange]{ID: record.RegistrationTasks}

const pendingPrefix = "#change/"

func isPendingChange(key record.Key) bool { return strings.HasPrefix(key.Rest, pendingPrefix) }

// isNeeded reports whether the change has neither been made nor been overtaken by another registration.
func (c pendingChange) isNeeded(patient record.Record, now time.Time) bool {
	same, practice := patient.Key.Subject == record.Subject(c.Survivor), people.CurrentPractice(patient.Body, now)
	return same && patient.Version == c.Version || practice != c.To && (!same || practice == c.From)
}

const practiceStep ordering.Kind[pendingChange] = "registration/practice"

// applyChange makes a pending change to the Patient of the transaction's subject, if it is still needed.
func (s *server) applyChange(tx *txn.Tx, change pendingChange, now time.Time) error {
	patient, found, err := tx.Get(people.Key(fhir.Number(tx.Subject())))
	if err != nil || !found {
		return err
	}
	standing, err := people.AccessStatusOf(patient)
	if err != nil || standing.Status.State != people.Live {
		return cmp.Or(err, standing.Status.Moved())
	}
	if people.DeathOf(patient.Body).Dead || !change.isNeeded(patient, now) {
		return nil
	}
	var address *fhir.Value
	if change.Address != nil {
		if address, err = rest.Decode(change.Address); err != nil {
			return err
		}
	}
	return s.ChangePractice(tx, change.To, address, now, s.env.Random)
}

// finishChange makes the pending change with a key, if there is one, and deletes it.
func (s *server) finishChange(ctx context.Context, key record.Key) error {
	var change pendingChange
	err := s.env.Store.View(ctx, key.Subject, func(r record.Reader) (err error) {
		change, _, err = pendingChanges.Get(r, key)
		return err
	})
	if err != nil || change.To == "" {
		return err
	}
	survivor, err := people.ViewFunc(s.env.Store.View).Survivor(ctx, fhir.Number(key.Subject))
	now := s.env.Now()
	if err == nil {
		err = s.env.Store.Update(ctx, record.Subject(survivor.Number), txn.Repeatable(func(tx *txn.Tx) error {
			return s.applyChange(tx, change, now)
		}))
	}
	if err != nil {
		return err
	}
	return s.env.Store.Update(ctx, key.Subject, txn.Repeatable(func(tx *txn.Tx) error { return deleteRecord(tx, key, time.Time{}) }))
}
