package referrals

import (
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// placeholderTrace removes what a referral or booking left under its placeholder when it received an erased person's
// number.
func (n Config) placeholderTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, now time.Time) error {
		if rec.Key.Rest == "" {
			return nil
		}
		left, err := loadState(tx, rec.Key.Subject, rec.Key.Rest)
		if err != nil || !erased(left.Owner) {
			return err
		}
		return n.expire(tx, rec.Key, now)
	}
	return service.Trace{Table: record.Referrals, Erase: erase}
}

// slotTrace frees the slots that an erased person has booked.
func slotTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		one, err := loadSlot(tx, rec.Key)
		if err == nil && one.Holder != nil && erased(one.Holder.Person) {
			one.Holder = nil
			tx.Put(one.write())
		}
		return err
	}
	return service.Trace{Table: record.TimeSlots, Erase: erase}
}
