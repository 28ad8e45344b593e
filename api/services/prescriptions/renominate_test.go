package prescriptions

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
)

func pharmacyChange(from, to string, at time.Time) people.NominationChange {
	return people.NominationChange{From: people.Nominations{Pharmacy: from}, To: people.Nominations{Pharmacy: to}, At: at}
}

func (s *fakeShards) renominate(change people.NominationChange) {
	_, err := s.UpdateOnce(background, patient, none, func(tx *txn.Tx) error {
		_, err := Renominate(tx, change, s.now)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestWhichPrescriptionsFollowANomination(t *testing.T) {
	change := people.NominationChange{
		From:   people.Nominations{Pharmacy: "A", ApplianceContractor: "A", DispensingDoctor: "A"},
		To:     people.Nominations{Pharmacy: "B", ApplianceContractor: "C", DispensingDoctor: strings.Repeat("D", 999)},
		Merged: people.Nominations{Pharmacy: "M"},
	}
	for _, c := range []struct{ site, nominated, want string }{
		{"P1", "A", "B"}, {"", "A", "B"}, {"P2", "A", "C"}, {"P3", "A", ""}, {"P1", "M", "B"},
		{"P2", "M", "M"}, {"P1", "X", "X"}, {"0004", "", ""}, {"", "", ""},
	} {
		s := newFakeShards(t)
		o := acute(1, s.now)
		o.SiteType, o.Nominated = c.site, c.nominated
		must2(t)(s.service().Order(background, o, none))
		s.renominate(change)
		if got := s.held(o.ID).Nominated; got != c.want {
			t.Errorf("%+v: nominated to %q", c, got)
		}
	}
}

// A follow-up may deliver changes after later orders, and may repeat any of them at any later time.
func TestLateChangesOfNominationEqualPunctualOnes(t *testing.T) {
	for seed := range uint64(100) {
		rng, punctual, late := rand.New(rand.NewPCG(seed, 0)), newFakeShards(t), newFakeShards(t)
		var changes []people.NominationChange
		choice := "A"
		for i := range 8 {
			o := acute(i+1, late.now)
			o.Nominated = []string{"A", "B", "C"}[rng.IntN(3)]
			for _, s := range []*fakeShards{punctual, late} {
				must2(t)(s.service().Order(background, o, none))
				s.pass(time.Second)
			}
			next := []string{"A", "B", "C", ""}[rng.IntN(4)]
			punctual.renominate(pharmacyChange(choice, next, time.Time{}))
			changes = append(changes, pharmacyChange(choice, next, late.now))
			choice = next
		}
		for i, change := range changes {
			late.renominate(change)
			late.renominate(changes[rng.IntN(i+1)])
		}
		for i := range changes {
			if got, want := late.held(newID(i+1)).Nominated, punctual.held(newID(i+1)).Nominated; got != want {
				t.Errorf("seed %d: order %d is nominated to %q, want %q", seed, i+1, got, want)
			}
		}
	}
}

func TestReturnsAroundALateChangeOfNomination(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	change := pharmacyChange(pharmacy.Organisation, corner.Organisation, s.now.Add(time.Second))
	for i, c := range []struct {
		by   Actor
		want string
	}{{pharmacy, corner.Organisation}, {pharmacy, corner.Organisation}, {corner, ""}} {
		s.pass(time.Minute)
		back := &Return{Message: testID(100 + i), ID: o.ID, Person: patient, Release: s.release(o.ID, c.by)}
		must2(t)(s.service().Return(background, back, none))
		s.renominate(change)
		if got := s.held(o.ID).Nominated; got != c.want {
			t.Errorf("after return %d, it is nominated to %q, want %q", i, got, c.want)
		}
	}
}

func TestFormerNominationsAreLimited(t *testing.T) {
	p := acute(1, time.Time{}).prescription()
	for range maxLog + 1 {
		p.nominate("A", time.Time{})
	}
	if _, err := encode(p.code); err != nil {
		t.Error(err)
	}
}
