package prescriptions

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

func TestOnlyAWithheldOrderKeepsItsSuppliesWhenItIsRetired(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Notify(background, s.notice(o, s.give(o), Active, ItemDispensed, ItemPartial), none))
	for _, c := range []struct {
		withheld, retired bool
		supplies          int
	}{{false, false, 2}, {false, true, 0}, {true, false, 2}, {true, true, 2}} {
		p, err := parse(s.Records[o.ID.key(patient)])
		if err != nil {
			t.Fatal(err)
		}
		if c.withheld {
			p.Changes[0].Reason = reasonWithheld
		}
		if c.retired {
			p.Deleted = s.now
			p.Changes = append(p.Changes, Change{Event: EventDelete, Reason: reasonRetired})
		}
		body, err := encode(p.code)
		if err != nil {
			t.Fatal(err)
		}
		all := Supplies(record.Record{Body: body})
		if len(all) != c.supplies || len(all) > 0 && all[0].Withheld != c.withheld {
			t.Errorf("%+v: the supplies are %+v", c, all)
		}
	}
}

// FuzzRecord checks that decoding never panics, and that a decoded record survives a round trip.
func FuzzRecord(f *testing.F) {
	s := newFakeShards(f)
	for _, o := range []*Order{acute(1, s.now), repeats(2, 12, s.now)} {
		r := s.give(o)
		must2(f)(s.service().Notify(background, s.notice(o, r, Active, ItemDispensed, ItemPartial), none))
		must2(f)(s.service().Cancel(background, s.cancels(o, 1, doctor), none))
		f.Add(s.Records[o.ID.key(patient)].Body)

		retired, err := parse(s.Records[o.ID.key(patient)])
		if err != nil {
			f.Fatal(err)
		}
		retired.Deleted = s.now
		retired.Changes = append(retired.Changes, Change{Event: EventDelete, Reason: reasonRetired})
		body, err := encode(retired.code)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(body)
	}
	f.Add([]byte{})
	f.Add([]byte{codecFormat, 0xff})
	f.Fuzz(func(t *testing.T, body []byte) {
		p, err := parse(record.Record{Body: body})
		if err != nil {
			return
		}
		audit(p)
		brief, err := parseWith(record.Record{Body: body}, (*Prescription).codeForSupplies)
		if err != nil {
			t.Fatalf("not read for its supplies: %v", err)
		}
		sameMarks := brief.isRetired() == p.isRetired() && brief.IsWithheld() == p.IsWithheld()
		if !sameMarks || !reflect.DeepEqual(brief.Issues, p.Issues) {
			t.Fatal("read otherwise for its supplies")
		}
		again, err := encode(p.code)
		if err != nil {
			t.Fatalf("read and not written: %v", err)
		}
		q, err := parse(record.Record{Body: again})
		if err != nil {
			t.Fatalf("written and not read: %v", err)
		}
		if once, err := encode(q.code); err != nil || !bytes.Equal(once, again) {
			t.Fatalf("written otherwise: %v", err)
		}
	})
}

func BenchmarkNotify(b *testing.B) {
	s := newFakeShards(b)
	o := acute(1, s.now)
	r := s.give(o)
	n := s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed)
	b.ReportAllocs()
	for b.Loop() {
		p, _, err := load(s, o.ID.key(patient))
		if err != nil {
			b.Fatal(err)
		}
		if _, err := notify(txn.Begin(s, patient), p, n, s.now); err != nil {
			b.Fatal(err)
		}
	}
}

func TestStoredUUIDsNeverChange(t *testing.T) {
	const raw = "\xf9\x4f\xa3\xd5\xc5\x8c\x44\xa5\xbf\xeb\x8e\xf1\x8b\x6d\x89\x52"
	for stored, want := range map[string]string{
		"\x31" + raw: "f94fa3d5-c58c-44a5-bfeb-8ef18b6d8952",
		"\x32" + raw: "F94FA3D5-C58C-44A5-BFEB-8EF18B6D8952",
	} {
		c := coder{data: []byte(stored)}
		var got strings.Builder
		c.cutText(&got)
		if got.String() != want {
			t.Errorf("got %s, want %s", &got, want)
		}
	}
}
