package retention

import (
	"context"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// protectionsType declares the table of the protections that are on their way to the archives.
func protectionsType() service.RecordType {
	const reason = "restrictions, opt-outs and revocations on their way to the backups"
	return service.InternalTables(reason, record.Protections).Kept(service.Retention{
		Period: "until every backup destination has them and a later one", Why: "a restore must apply them again",
		Erasure: service.ErasureLeaves,
		Remains: "a recent one, with the NHS number, until the background pass",
		Traces:  []service.Trace{{Table: record.Protections, Erase: eraseProtection}},
	})
}

// eraseProtection removes an erased person's entry from the register, where it may wait for an unreachable archive.
func eraseProtection(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
	if rec.Key.Subject != record.ProtectionRegister {
		return nil
	}
	p, err := txn.DecodeJSON[record.Protection](rec)
	if err != nil {
		return err
	}
	if erased(p.Subject) {
		tx.Delete(rec.Key)
	}
	return nil
}

// noteProtections is the OnMutation hook.
func (s *server) noteProtections(tx *txn.Tx, patients []people.Change, now time.Time) error {
	if !s.env.Supports(versions.Release11) {
		return nil
	}
	return s.protected.Note(tx, now, patients...)
}

// protectionTask does the work of a note, and deletes it.
func (s *server) protectionTask(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	work, err := s.protected.Work(r, key)
	return func(ctx context.Context) service.Timer {
		if err := work(ctx, s.env.Store); err != nil {
			return retry(err)
		}
		return func(tx *txn.Tx, key record.Key, _ time.Time) error {
			tx.Delete(key)
			return nil
		}
	}, err
}
