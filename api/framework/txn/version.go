package txn

import (
	"time"

	"vertebra/storage/record"
)

// A restore or a recovery may lose a record's newest versions, which clients have read. If their numbers were used
// again, an If-Match for a lost version would overwrite a new one. The first version after such a loss therefore jumps
// ahead. Nothing has to be rewritten for that, because a record's log index shows whether it is from an earlier era.
//
// The jump follows the clock, since one backup may be restored twice, and the second cluster knows nothing of the first.
// It stays within FHIR's 32-bit integer until 2042.
const (
	// jumpEpoch is the start of 2025 in Unix seconds, and jumpTick the time for which the jump rises by one. No record
	// with a version that clients see changes that often for long.
	jumpEpoch = 1_735_689_600
	jumpTick  = time.Second / 4
	// minJump is the smallest jump.
	minJump = 1_000_000
)

// NextVersion returns the version that follows one which clients may have seen. key names the record that has it. The
// version after 0 is always 1, which suits a record with a new random ID; see also [Tx.FirstVersion].
func (tx *Tx) NextVersion(key record.Key, version uint64) uint64 {
	era := record.EraOf(tx.snapshot)
	if era < record.FirstEraAfterLoss || version == 0 {
		return version + 1
	}
	rec, _, err := tx.snapshot.Get(key)
	tx.fail(err)
	if rec.Index>>record.EraBits >= era && !rec.Inherited {
		return version + 1
	}
	return tx.jump(version)
}

// FirstVersion returns the first version of a record whose ID is not random, and which a lost history may have had too.
func (tx *Tx) FirstVersion() uint64 {
	if record.EraOf(tx.snapshot) < record.FirstEraAfterLoss {
		return 1
	}
	return tx.jump(0)
}

// SetJumpTime replaces the clock that versions follow after a loss, so that several nodes can get the same result.
func (tx *Tx) SetJumpTime(t time.Time) { tx.jumpTime = t }

func (tx *Tx) jump(from uint64) uint64 {
	if tx.jumpTime.IsZero() {
		tx.jumpTime = time.Now()
	}
	ticks := int64(tx.jumpTime.Sub(time.Unix(jumpEpoch, 0)) / jumpTick)
	if ticks > minJump && uint64(ticks) > from {
		return uint64(ticks)
	}
	// The version was loaded with a higher number, or the clock is behind.
	return from + minJump + uint64(ticks)%minJump
}

// versionAfter returns the next version of a record, and makes its current one a precondition. Clients see only the
// versions of records that keep their history. Those of other records may be counters, which must not jump.
func (tx *Tx) versionAfter(key record.Key, keepsHistory bool) uint64 {
	if !keepsHistory {
		return tx.Version(key) + 1
	}
	return tx.NextVersion(key, tx.Version(key))
}
