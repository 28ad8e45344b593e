package revoked

import (
	"encoding/binary"
	"testing"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/api/framework/trust/trusttest"
	"vertebra/api/server/apitest"
)

func TestSuspensionHasItsStoredSize(t *testing.T) {
	if size := binary.Size(trust.Suspension{}); size != suspensionBytes {
		t.Errorf("a suspension has %d bytes, but the stored ones have %d", size, suspensionBytes)
	}
}

// Nodes read a CA's daily lists in any order, each after a restart. The card expires between the lists 5 and 6.
func TestSuspensionsAreSharedAndLifted(t *testing.T) {
	day := func(n int) time.Time { return noon().AddDate(0, 0, n) }
	ca := trusttest.Form{Name: "Cards", IsCA: true, From: day(0), To: day(100)}.IssuedBy(nil)
	card := trusttest.Form{Name: "card", From: day(0), To: day(5).Add(time.Hour)}.IssuedBy(ca)
	const held, absent = true, false
	type reading struct {
		list   int
		isHeld bool
	}
	for name, test := range map[string]struct {
		readings []reading
		want     trust.Status
	}{
		"a suspension":                     {[]reading{{2, held}, {3, held}, {4, held}}, trust.Revoked},
		"an older list does not lift it":   {[]reading{{2, held}, {1, absent}}, trust.Revoked},
		"a later list lifts it for good":   {[]reading{{2, held}, {4, absent}, {9, absent}}, trust.Trusted},
		"a list after the expiry does not": {[]reading{{2, held}, {6, absent}}, trust.Revoked},
		"an outdated node changes nothing": {[]reading{{2, held}, {4, absent}, {3, held}, {9, absent}}, trust.Trusted},
		"a second suspension":              {[]reading{{2, held}, {3, absent}, {4, held}, {6, absent}}, trust.Revoked},
	} {
		c := &apitest.Cluster{Time: noon()}
		var state *trust.State
		for _, read := range test.readings {
			list := trusttest.List{Number: int64(read.list), Issued: day(read.list)}
			if read.isHeld {
				list.Entries = []trusttest.Entry{{Of: card, Reason: trusttest.Hold, At: day(1)}}
			}
			files, err := trust.NewStore(trusttest.Certificates(ca), [][]byte{list.SignedBy(ca)})
			if err != nil {
				t.Fatal(err)
			}
			r := NewRegister()
			files = r.Add(files, c.Time) // a node reads its files before it reaches the cluster
			if err := r.Load(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			if err := r.Store(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			state = trust.NewState(files, restarted(t, c))
		}
		if got := state.Judge(card.Certificate, day(2), day(2)); got.Status != test.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestALaterListDoesNotRewriteASuspension(t *testing.T) {
	ca := trusttest.Form{Name: "Cards", IsCA: true, To: noon()}.IssuedBy(nil)
	held := trusttest.Entry{Of: trusttest.Form{Name: "card", To: noon()}.IssuedBy(ca), Reason: trusttest.Hold, At: noon()}
	c, r := &apitest.Cluster{Time: noon()}, NewRegister()
	for day := range 3 {
		list := trusttest.List{Number: int64(day), Issued: noon().AddDate(0, 0, day), Entries: []trusttest.Entry{held}}
		files, err := trust.NewStore(trusttest.Certificates(ca), [][]byte{list.SignedBy(ca)})
		if err != nil {
			t.Fatal(err)
		}
		r.Add(files, c.Time)
		if err := r.Store(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	if records, _, versions := storedRecords(t, c); len(records) != 2 || versions != 2 {
		t.Errorf("the CA and the suspension have %d records, written %d times", len(records), versions)
	}
}
