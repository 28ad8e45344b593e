package api

import (
	"iter"
	"math"
	"slices"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/delivery"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/api/services/events"
	"vertebra/api/services/identity"
	"vertebra/cluster/recovery"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// RestoredKinds returns the kinds of record for which a point-in-time restore reports the changes that it undoes: all
// that clients and operators can see, and all that have a protection.
func RestoredKinds() service.Catalogue {
	return slices.DeleteFunc(Catalogue(), func(t service.DeclaredType) bool {
		return t.Internal != "" && t.Reapply == nil
	})
}

// Comparisons returns the tables of RestoredKinds, in order, with their protections. The protections take effect at
// now, and their results depend on nothing else but the records, so that every node that restores a shard gets the same.
// version is the cluster version of the restored data, which limits the formats that they write.
func Comparisons(now time.Time, version int) (all []recovery.TableComparison) {
	services := Declared()
	followed := func(protect service.Protection) recovery.RecordRule {
		return func(restored record.Reader, later record.Record) (record.Mutation, error) {
			reapply := func(tx *txn.Tx) error { return protect(tx, later) }
			return runRestored(services, restored, later.Key.Subject, now, reapply)
		}
	}
	downgradeLists := func(control iter.Seq2[record.Record, error]) (recovery.RecordRule, error) {
		rewrite, needed, err := events.DowngradeLists(control)
		if !needed {
			return nil, err
		}
		return followed(rewrite), nil
	}
	for _, kind := range RestoredKinds() {
		compared := recovery.TableComparison{Table: kind.Table, Deletions: kind.ReapplyDeletions}
		if kind.Reapply != nil {
			compared.Reapply = followed(kind.Reapply)
		}
		if kind.Withdrawn != nil {
			compared.Deletions = true
			compared.Withdrawn = func(a recovery.Absence) (bool, error) { return kind.Withdrawn(service.Absence(a)) }
		}
		if kind.Table == record.PatientLists && version < versions.Release11 {
			compared.Downgrade = downgradeLists
		}
		if kind.Sharing != nil {
			compared.Share = followed(kind.Sharing.Share)
		}
		all = append(all, compared)
	}
	return all
}

// AfterRestore returns the tables that a restore empties in the control group, and the records that it writes. Tokens
// and sessions are dropped, because the restore could revive revoked ones. Webhooks are paused.
func AfterRestore() (drop []record.Table, set map[record.Key][]byte) {
	return []record.Table{record.Tokens, record.Sessions}, map[record.Key][]byte{delivery.PauseKey(): []byte("restored")}
}

// ErasureStep returns the function for recovery.ErasureOptions.Step.
func ErasureStep(now time.Time) func(record.Reader, record.Subject) (record.Mutation, error) {
	services := Declared()
	others := slices.DeleteFunc(Catalogue(), func(t service.DeclaredType) bool {
		return t.Service == identity.Coordinator
	})
	erase := identity.Config{Records: others, Patients: demographics.BackOffice{}}.EraseOffline()
	return func(r record.Reader, subject record.Subject) (record.Mutation, error) {
		return runRestored(services, r, subject, now, erase)
	}
}

// restoredReader reads restored data before its era has begun, so that every record is from an earlier one.
type restoredReader struct{ record.Reader }

// Era implements record.EraReader.
func (restoredReader) Era() uint64 { return math.MaxUint64 }

// runRestored runs a transaction and the services' hooks on restored data.
func runRestored(
	services edge.Services, r record.Reader, subject record.Subject, now time.Time, fn txn.Func,
) (record.Mutation, error) {
	tx := txn.Begin(restoredReader{r}, subject)
	tx.SetJumpTime(now)
	err := fn(tx)
	if err == nil && !tx.Pending().IsZero() {
		err = services.OnMutation(tx, now)
	}
	return tx.End(err)
}
