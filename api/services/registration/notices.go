package registration

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// workflow is the mailbox workflow of the service's notices.
	workflow = "GPREG_TASK"
	// eventChanged is the type of the event whose body is an announcement.
	eventChanged = "registration-task-changed"
)

// announcement describes a new version of a Task and the organisations to notify.
type announcement struct {
	To      []string `json:"to"`
	ID      string   `json:"id"`
	Version uint64   `json:"version"`
	Subject string   `json:"subject"`
	// Parts is 1 if the version is too large to deliver inline, and is also stored in record.RegistrationNotices.
	Parts int `json:"parts,omitempty"`
}

func (a announcement) parts() service.Parts {
	return service.Parts{Table: record.RegistrationNotices, ID: fmt.Sprintf("%s/%d", a.ID, a.Version), Count: a.Parts}
}

// announce emits the event that sends a Task to its organisations, except to actor.
func announce(tx *txn.Tx, t task, actor string, now time.Time) {
	a := announcement{ID: t.id, Version: t.version, Subject: t.kind() + "|" + t.status()}
	for _, role := range roles {
		organisation := t.organisation(role)
		if organisation != "" && organisation != actor && !slices.Contains(a.To, organisation) {
			a.To = append(a.To, organisation)
		}
	}
	if a.To == nil {
		return
	}
	if body := t.resource.JSON(); len(body) > service.MaxNoticeBytes {
		a.Parts = 1
		tx.Put(record.Write{Key: a.parts().Key(tx.Subject(), 0), Body: body, Postings: []record.Posting{retention(now)}})
	}
	body, _ := json.Marshal(a) // strings and numbers cannot fail
	tx.Emit(record.Event{Type: eventChanged, Subject: tx.Subject(), Body: body})
}

// notify is the Notify hook.
func notify(r record.Reader, e service.Event) (notices []service.Notice, err error) {
	var a announcement
	if e.Type != eventChanged || json.Unmarshal(e.Body, &a) != nil {
		return nil, nil
	}
	notice := service.Notice{
		ID: "registration/" + e.Position, FirstMailbox: true, WithholdIfRestricted: true,
		Workflow: workflow, ContentType: "application/fhir+json", LocalID: a.ID, Subject: a.Subject, Parts: a.parts(),
	}
	if a.Parts == 0 {
		notice.Body, err = rest.Version(r, tasks.Key(e.Subject, a.ID), a.Version)
	}
	if service.Is[*fhir.Issue](err) {
		return nil, nil // the Task has been deleted, and an error would block later events
	}
	for _, notice.Organisation = range a.To {
		notices = append(notices, notice)
	}
	return notices, err
}
