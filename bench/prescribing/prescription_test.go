package prescribing

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"vertebra/api/services/prescriptions/message"
)

func TestMessagesAreWhatTheServiceTakes(t *testing.T) {
	s := Series{Seed: 1, Patients: 1000, Pharmacies: 50}
	now := time.Date(2026, 11, 20, 10, 0, 0, 0, time.UTC)
	signer, err := NewSigner(now)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for place := range 50 {
		p := s.At(place)
		if seen[p.ID] {
			t.Fatal("an id twice")
		}
		seen[p.ID] = true
		order, err := p.Order(signer, now)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range [][]byte{
			order, p.Release("m", "VNE51"), p.Notification("m", "r", "VNE51", now), p.Return("m", "r", "VNE51", now), Collect("m", "VNE51"),
		} {
			if !json.Valid(text) || strings.Contains(string(text), "{{") {
				t.Fatalf("%.100s", text)
			}
		}
		b, err := message.ReadBundle(order)
		if err != nil {
			t.Fatal(err)
		}
		if o, err := message.ParseOrder(b, message.Signatures{Verified: true}, now); err != nil || o.SignatureFails || o.Nominated != p.Pharmacy {
			t.Fatalf("the order is not taken: %v, signature fails %v", err, o.SignatureFails)
		}
	}
	numbers := map[string]bool{}
	for place := range 1000 {
		numbers[Number(place)] = true
	}
	if len(numbers) < 1000 {
		t.Errorf("%d numbers of 1000 places", len(numbers))
	}
}
