package identity

import (
	"context"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// commitProtected commits the transaction that creates a new identity, together with the updates of every
// LifeEvents.Protect. Those are rewritten for the new Patient, so createPatient first runs without being applied. It
// writes nothing if the number is in use.
func (p procedure) commitProtected(ctx context.Context, createPatient txn.Func) error {
	subject := record.Subject(p.op.New)
	var patient []byte
	err := p.store.View(ctx, subject, func(r record.Reader) error {
		m, err := txn.Run(r, subject, createPatient)
		for _, w := range m.Writes {
			if w.Key == people.Key(p.op.New) {
				patient = w.Body
			}
		}
		return err
	})
	if err != nil || patient == nil {
		return err
	}
	c, err := p.newCarrier(ctx, patient)
	if err != nil {
		return err
	}
	protections := &collectingStore{Store: p.store}
	for _, kind := range p.Records {
		if kind.Life.Protect == nil {
			continue
		}
		for _, from := range p.op.formerNumbers() {
			if err := kind.Life.Protect(ctx, protections, c, from); err != nil {
				return err
			}
		}
	}
	return p.store.Update(ctx, subject, func(tx *txn.Tx) error {
		if err := createPatient(tx); err != nil || tx.Pending().IsZero() {
			return err
		}
		return tx.Sequence(protections.updates...)
	})
}

// collectingStore collects the updates of one subject instead of running them.
type collectingStore struct {
	service.Store
	updates []txn.Func
}

// Update implements service.Store.
func (s *collectingStore) Update(_ context.Context, _ record.Subject, fn txn.Func) error {
	s.updates = append(s.updates, fn)
	return nil
}
