package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// This is the service that docs/development/services.md shows. TestServiceExample runs it.

// reminder says when a clinic wants to see a patient again.
type reminder struct {
	Clinic string    `json:"clinic"`
	Due    time.Time `json:"due"`
}

var reminders = txn.Table[reminder]{ID: 200}

func newReminders(env *service.Env) service.Module {
	return service.Module{
		Name: "reminders",
		Records: []service.RecordType{{
			Table: reminders.ID, Description: "reminders",
			Retention: service.Retention{Period: "until due", Why: "the message replaces it", Erasure: service.ErasureDeletes},
			Life: &service.LifeEvents{
				Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
				Restriction: service.RestrictionKeeps, NewIdentity: service.NewIdentityLeaves,
			},
		}},
		API: service.API{
			Prefix: "/reminders", ContentTypes: []string{service.PlainJSON},
			Proto: service.Bind(&reminderServer{env}, registerReminderServer, nil),
		},
		Access: service.Access{Policy: access.Policy{{Operation: "PutReminder", Worker: access.Open}}},
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
		Hooks:  service.Hooks{Timers: map[record.Table]service.Timer{reminders.ID: remind}, Notify: notifyClinic},
	}
}

type reminderServer struct{ env *service.Env }

func (s *reminderServer) PutReminder(ctx context.Context, r *putReminderRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "PutReminder", Writes: true, Body: service.Body(r.Body)}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		n, ok := fhir.ParseNumber(r.NHSNumber)
		if !ok {
			return fhir.Response{}, fhir.SpineCodes.InvalidNumber()
		}
		var value reminder
		if json.Unmarshal(op.Body.Data, &value) != nil || value.Clinic == "" || value.Due.IsZero() {
			return fhir.Response{}, fhir.SpineCodes.BadValue("A reminder needs a clinic and a due time")
		}
		patient, request := record.Subject(n), c.Request().ID(op.Body.Data)
		put := func(tx *txn.Tx) (fhir.Response, error) {
			reminders.Put(tx, reminders.Key(patient, ""), value, record.Due(value.Due))
			tx.SetOutcome(request, record.Outcome{Status: 200, Subject: patient})
			return service.JSONResponse(200, value)
		}
		replay := func(record.Reader, record.Outcome) (fhir.Response, error) { return service.JSONResponse(200, value) }
		return c.Write(ctx, patient, request, put, replay)
	})
}

// remind replaces a reminder that is due with an event.
func remind(tx *txn.Tx, key record.Key, _ time.Time) error {
	due, _, err := tx.Get(key)
	tx.Delete(key)
	tx.Emit(record.Event{Type: "reminder-due", Subject: key.Subject, Body: bytes.Clone(due.Body)})
	return err
}

// notifyClinic sends the event to the clinic's mailboxes.
func notifyClinic(_ record.Reader, e service.Event) ([]service.Notice, error) {
	var due reminder
	if e.Type != "reminder-due" || json.Unmarshal(e.Body, &due) != nil {
		return nil, nil // an error would block the shard's later events
	}
	return []service.Notice{
		{ID: "reminders/" + e.Position, Organisation: due.Clinic, Workflow: "REMINDER", Body: []byte(e.Subject)},
	}, nil
}
