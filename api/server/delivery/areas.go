package delivery

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
)

// maxAreaRequestBytes limits the body of a request that sets areas. It has room for events.MaxSectors full sectors.
const maxAreaRequestBytes = 1 << 20

// setArea sets the area of one postcode or practice and returns it, or loads the sectors of a postcode file.
func (d *Deliverer) setArea(ctx context.Context, change service.Registration[Request]) (any, error) {
	r := change.Sent
	if len(r.Sectors) > 0 {
		return d.loadSectors(ctx, r)
	}
	if (r.Postcode == "") == (r.Practice == "") {
		return nil, badOperation("a postcode or a practice is needed")
	}
	service.AdminAudit(ctx).SetTarget(cmp.Or(r.Postcode, r.Practice))
	var result Request
	_, err := d.update(ctx, events.AreasSubject, func(tx *txn.Tx) error {
		stored, err := events.StoredArea(tx, r.Postcode, r.Practice)
		if err != nil {
			return err
		}
		if result, err = change.Apply(Request{Area: stored}); err != nil {
			return err
		}
		return events.SetArea(tx, r.Postcode, r.Practice, result.Area)
	})
	return result.Area, err
}

func (d *Deliverer) loadSectors(ctx context.Context, r Request) (Response, error) {
	if r.Postcode != "" || r.Practice != "" {
		return Response{}, badOperation("a request has either sectors, or a postcode or a practice")
	}
	service.AdminAudit(ctx).SetTarget(strconv.Itoa(len(r.Sectors)), "sectors")
	resp, err := d.update(ctx, events.AreasSubject, func(tx *txn.Tx) error {
		return events.LoadSectors(tx, r.Sectors)
	})
	if errors.Is(err, events.ErrInvalidSector) {
		return resp, badOperation(err.Error())
	}
	return resp, err
}
