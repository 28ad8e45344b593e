package operations

import (
	"errors"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// notify returns the second response to a cancellation that took effect when the prescription was returned. It identifies
// the patient only by NHS number, because the patient may become restricted while the message waits in a mailbox.
func notify(r record.Reader, e service.Event) ([]service.Notice, error) {
	c, result, ok, err := prescriptions.DeferredCancellation(r, e.Event)
	switch {
	case errors.Is(err, txn.ErrCorrupt):
		return nil, nil
	case err != nil || !ok:
		return nil, err
	}
	body, err := people.NumberOnly().ForParty().JSON(message.DeferredCancelResponse(c, result))
	if err != nil {
		return nil, err
	}
	return []service.Notice{{
		ID: "eps/" + e.Position, Organisation: c.By.Organisation, Workflow: message.CancelResponseWorkflow, ContentType: message.ContentType, Body: body,
	}}, nil
}
