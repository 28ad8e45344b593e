package pointers

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// A producer that sends its queue again would revive the pointers that it has since replaced. A pointer therefore does
// not become current while it has a successor: a current pointer of the same patient that names it with "replaces", and
// that it does not replace in turn. Only a client's own ID can have one.

// errOutdated means that a draft has a successor.
var errOutdated = errors.New("pointers: a current pointer replaces this one")

// names reports whether a stored pointer has a relation to an ID. If code is set, the relation must have it.
func (p storedPointer) names(id ID, code string) bool {
	if !bytes.Contains(p.record.Body, []byte(id)) {
		return false
	}
	return slices.ContainsFunc(gjson.GetBytes(p.record.Body, "relatesTo").Array(), func(related gjson.Result) bool {
		return related.Get("target.identifier.value").Str == string(id) && (code == "" || related.Get("code").Str == code)
	})
}

// successors returns the labels that a draft's successor has.
func (d Draft) successors() wanted {
	return wanted{types: labelsOf(d.kind), custodians: labelsOf(odsOf(d.custodian))}
}

// hasSuccessor reports whether the draft has a successor under one of the patient's numbers.
func (d Draft) hasSuccessor(r record.Reader, under record.Subject) (bool, error) {
	if !d.yields {
		return false, nil
	}
	for rec, err := range d.successors().scan(r, under) {
		if err != nil {
			return false, err
		}
		id := ID(rec.Key.Rest)
		if id.Producer() != d.ID.Producer() || !(storedPointer{record: rec}).names(d.ID, "replaces") {
			continue
		}
		if d.isLoaded {
			// Lines are loaded in any order, so one line must not keep another out.
			_, hasReceipt, err := r.Get(receiptKey(under, id))
			if err != nil {
				return false, err
			}
			if hasReceipt {
				continue
			}
		}
		isCurrent := gjson.GetBytes(rec.Body, "status").Str == "current"
		if isCurrent && !slices.Contains(d.relations, relation{"replaces", string(id)}) {
			return true, nil
		}
	}
	return false, nil
}

// rejectOutdated returns errOutdated if the draft has a successor. r is a view of the draft's own number. An ID that is
// in use is left to the placement, which rejects it.
func (d Draft) rejectOutdated(r record.Reader) error {
	outdated, err := d.hasSuccessor(r, d.Person)
	if err != nil {
		return err
	}
	if !outdated && !d.hasMergedSuccessor {
		return nil
	}
	_, inUse, err := load(r, d.Person, d.ID)
	if err != nil {
		return err
	}
	if inUse {
		return nil
	}
	return errOutdated
}

// checkNumbers rejects a draft for an invalidated number, and returns it with hasMergedSuccessor set.
func (d Draft) checkNumbers(ctx context.Context, store service.Store) (Draft, error) {
	if !d.yields {
		return d, service.RejectInvalidated(ctx, store, fhir.Number(d.Person), numberInvalidated())
	}
	ctx = prefetch.With(ctx, d.successors().hint())
	err := store.Within(0).Each(ctx, fhir.Number(d.Person), func(r record.Reader, of people.Holder) (err error) {
		if of.Invalidated {
			return numberInvalidated()
		}
		if under := record.Subject(of.Number); under != d.Person && !d.hasMergedSuccessor {
			d.hasMergedSuccessor, err = d.hasSuccessor(r, under)
		}
		return err
	})
	if errors.Is(err, people.ErrCircle) { // as in service.RejectInvalidated
		return d, nil
	}
	return d, err
}
