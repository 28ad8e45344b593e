package prescriptions

import "testing"

// TestZeroQuantity checks that an item may have a quantity of zero only if an earlier notification handed it over.
func TestZeroQuantity(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	r := s.release(o.ID, pharmacy)
	notify := func(n *Notification, firstIsZero, secondIsZero bool) error {
		n.Items[0].Zero, n.Items[1].Zero = firstIsZero, secondIsZero
		_, err := s.service().Notify(background, n, none)
		return err
	}
	refused(t, notify(s.notice(o, r, Active, ItemDispensed, ItemOwing), true, true), NothingHandedOver)
	if err := notify(s.notice(o, r, Active, ItemDispensed, ItemOwing), false, true); err != nil {
		t.Fatal(err)
	}
	refused(t, notify(s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), false, true), NothingHandedOver)
	if err := notify(s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), true, false); err != nil {
		t.Fatal(err)
	}
	s.want(o.ID, "*0006(0001 0001)")
}
