package prescriptions

import (
	"context"
	"strings"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A patient can have more prescriptions than one transaction can stop. None of them is released in between.
func TestDeathStopsManyPrescriptionsInSteps(t *testing.T) {
	const orders = 40
	s := newFakeShards(t)
	for n := range orders {
		o := acute(n+1, s.now)
		o.Items[0].Medication = strings.Repeat("x", MaxText)
		must2(t)(s.service().Order(background, o, none))
	}
	key := record.Key{Subject: patient, Table: record.Demographics}
	s.Records[key] = record.Record{Key: key, Version: 3, Body: []byte(`{"deceasedDateTime":"2026-03-01"}`)}
	_, err := s.service().Release(background, &Release{ID: newID(orders), By: corner, Response: string(testID(2))}, none)
	refused(t, err, IsCancelled)
	steps := 0
	for more := true; more; steps++ {
		m, err := txn.Run(s, patient, func(tx *txn.Tx) (err error) {
			more, err = StopAtDeath(tx, s.now)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		s.MustApply(t, m)
	}
	if steps != 2 {
		t.Errorf("%d transactions, want 2", steps)
	}
	for n := range orders {
		s.want(newID(n+1), "*0005(0005 0005)")
	}
}

// A death under the surviving number must stop the release of prescriptions under a merged number.
func TestDeathAfterAMerge(t *testing.T) {
	const retained = record.Subject("9999999476")
	s := newFakeShards(t)
	merged := s.service()
	merged.SurvivingNumber = func(context.Context, record.Subject) (record.Subject, error) { return retained, nil }
	for n := range 2 {
		must2(t)(s.service().Order(background, acute(n+1, s.now), none))
	}
	s.give(acute(3, s.now))
	key := record.Key{Subject: retained, Table: record.Demographics}
	s.Records[key] = record.Record{Key: key, Version: 3, Body: []byte(`{"resourceType":"Patient","deceasedDateTime":"2026-03-01"}`)}
	_, err := merged.ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(1))})
	refused(t, err, NoMore)
	_, err = merged.Release(background, &Release{ID: newID(1), By: corner, Response: string(testID(2))}, none)
	refused(t, err, IsCancelled)
	_, err = merged.Order(background, acute(4, s.now), none)
	refused(t, err, Deceased)
	s.want(newID(2), "*0005(0005 0005)")
	if !s.held(newID(3)).Issues[0].Items[0].Pending() {
		t.Error("what is with a pharmacy is not marked")
	}
}
