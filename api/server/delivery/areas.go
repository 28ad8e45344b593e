package delivery

import (
	"context"
	"errors"

	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
)

// maxAreaRequestBytes limits the body of a request that sets areas. It has room for events.MaxSectors full sectors.
const maxAreaRequestBytes = 1 << 20

// setArea sets the area of one postcode or practice, or loads the sectors of a postcode file.
func (d *Deliverer) setArea(ctx context.Context, r Request) (Response, error) {
	if len(r.Sectors) > 0 {
		return d.loadSectors(ctx, r)
	}
	if (r.Postcode == "") == (r.Practice == "") {
		return Response{}, badOperation("a postcode or a practice is needed")
	}
	return d.persistControl(ctx, events.AreasSubject, func(tx *txn.Tx) error {
		return events.SetArea(tx, r.Postcode, r.Practice, r.Area)
	})
}

func (d *Deliverer) loadSectors(ctx context.Context, r Request) (Response, error) {
	if r.Postcode != "" || r.Practice != "" {
		return Response{}, badOperation("a request has either sectors, or a postcode or a practice")
	}
	resp, err := d.persistControl(ctx, events.AreasSubject, func(tx *txn.Tx) error {
		return events.LoadSectors(tx, r.Sectors)
	})
	if errors.Is(err, events.ErrInvalidSector) {
		return resp, badOperation(err.Error())
	}
	return resp, err
}
