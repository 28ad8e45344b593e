package storage

import (
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
	"vertebra/storage/record"
)

func TestSlotRanges(t *testing.T) {
	slot := rapid.OneOf(rapid.Uint16Range(0, record.Slots), rapid.Uint16Range(60, 130))
	draw := func(t *rapid.T) (low, high record.Slot) {
		a, b := record.Slot(slot.Draw(t, "end")), record.Slot(slot.Draw(t, "end"))
		return min(a, b), max(a, b)
	}
	property.Check(t, func(t *rapid.T) {
		low, high := draw(t)
		from, to := draw(t)
		s := slotRange(low, high)
		for slot := range record.ControlSlot + 1 {
			if s.has(slot) != (low <= slot && slot <= high) {
				t.Fatalf("has(%d) = %v", slot, s.has(slot))
			}
		}
		if s.hasAny(from, to) != (from <= high && low <= to) || s.hasAll(from, to) != (low <= from && to <= high) {
			t.Fatalf("hasAny = %v, hasAll = %v", s.hasAny(from, to), s.hasAll(from, to))
		}
		if again, err := decodeSlotSet(s.append(nil)); again != s || err != nil {
			t.Fatalf("the set does not survive encoding: %v", err)
		}
	})
}
