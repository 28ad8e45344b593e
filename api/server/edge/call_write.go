package edge

import (
	"bytes"
	"context"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// loadTransaction is the transaction that loads one resource.
type loadTransaction struct {
	Transaction
	// response is the response from the last run of the transaction function.
	response fhir.Response
	// proposed is the first write of that run.
	proposed record.Write
}

// run is the transaction function. It is repeated if its outcome is unknown, and by then a client may have changed what
// the first run stored. Loading the resource again would undo that change. An outcome for every loaded record would be
// expensive, so the history of the record tells instead whether the earlier run was committed.
func (d *loadTransaction) run(tx *txn.Tx, load service.WriteFunc) (err error) {
	if d.proposed.Version != 0 && tx.Version(d.proposed.Key) > d.proposed.Version {
		for rec, err := range tx.Untracked().History(d.proposed.Key) {
			if err != nil {
				return err
			}
			if rec.Version == d.proposed.Version && bytes.Equal(rec.Body, d.proposed.Body) {
				return nil
			}
			if rec.Version <= d.proposed.Version {
				break
			}
		}
	}
	d.response, err = load(tx)
	d.proposed = record.Write{}
	if writes := tx.Pending().Writes; err == nil && len(writes) > 0 {
		d.proposed = record.Write{Key: writes[0].Key, Version: writes[0].Version, Body: writes[0].Body}
	}
	return err
}

// result returns the response to a transaction that has finished.
func (d *loadTransaction) result(c *call, decided Commit, err error) (fhir.Response, error) {
	if err != nil {
		return fhir.Response{}, err
	}
	c.observe(decided.Position, 0)
	return d.response, nil
}

// replay builds the response to a retry, from a view of the outcome's subject that includes the original write.
func (e *Edge) replay(ctx context.Context, decided Commit, render service.ReplayFunc) (fhir.Response, error) {
	view, err := e.cluster.View(ctx, decided.Replay.Subject, base.Freshness{Position: decided.Position})
	if err != nil {
		return fhir.Response{}, err
	}
	defer view.Close()
	if err := rejectErased(view, decided.Replay.Subject); err != nil {
		return fhir.Response{}, err
	}
	return render(view, *decided.Replay)
}

// rejectErased returns the error for a retry whose patient has been erased since. The outcome outlives the records from
// which the response would be built.
func rejectErased(r record.Reader, subject record.Subject) error {
	n, isPatient := fhir.ParseNumber(string(subject))
	if !isPatient {
		return nil
	}
	erased, err := people.IsErased(r, n)
	if erased {
		return issues.InvalidatedResource()
	}
	return err
}

// requestID returns the ID by which retries are recognised. It is zero unless X-Request-ID is a UUID, because shorter
// IDs could collide.
//
// thing names the addressed resource, which a gRPC path does not include. Without it, the second of two deletions with
// the same X-Request-ID would be acknowledged but not applied.
func (c *call) requestID(thing string, body []byte) record.RequestID {
	id, path := c.header(headerRequestID), c.path
	if !fhir.IsUUID(id) {
		return record.RequestID{}
	}
	if _, native := c.carrier.(metadataCarrier); native && thing != "" {
		path += "/" + thing
	}
	application := c.caller.Application
	if c.behalf != "" {
		application += "/" + c.behalf
	}
	return service.NewRequestID(application, c.method, path, id, c.asSent(body))
}
