package operations

import (
	"errors"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// told is service.OldService.Told: the organisation that asked for a cancellation gets its second answer (contract 2.7). The message
// may wait for days, and nobody looks into it again, so it names the patient by the number alone.
func told(r record.Reader, e service.Event) ([]service.Notice, error) {
	c, result, ok, err := prescriptions.Later(r, e.Event)
	switch {
	case errors.Is(err, prescriptions.ErrCorrupt):
		return nil, nil
	case err != nil || !ok:
		return nil, err
	}
	body, err := people.NumberOnly().JSON(message.CancelledLater(c, result))
	if err != nil {
		return nil, err
	}
	return []service.Notice{{
		ID: "eps/" + e.Place, Organisation: c.By.Organisation, Workflow: message.LaterWorkflow, ContentType: message.ContentType, Body: body,
	}}, nil
}
