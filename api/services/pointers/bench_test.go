package pointers_test

import (
	"math/rand/v2"
	"testing"

	"vertebra/api/services/pointers"
)

func BenchmarkNewID(b *testing.B) {
	random := rand.NewChaCha8([32]byte{1})
	b.ReportAllocs()
	for b.Loop() {
		if _, err := pointers.NewID(random, "Y05868", ada); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkParseCreate(b *testing.B) {
	body, requester := []byte(pointer(b, "Y05868", "", ada)), pointers.Requester{ODS: "Y05868", Types: pointers.KnownTypes()}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := pointers.ParseCreate(body, requester); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkConsumerSearch searches three pointers in memory.
func BenchmarkConsumerSearch(b *testing.B) {
	s := newService()
	for _, id := range []string{"Y05868-1", "Y05868-2", "X26-3"} {
		s.put(b, id[:len(id)-2], id, ada)
	}
	search, err := pointers.ParseSearch(pointers.Consumer, map[string][]string{"subject:identifier": {"https://fhir.nhs.uk/Id/nhs-number|" + ada}},
		pointers.Requester{ODS: "RX898", Types: pointers.KnownTypes()})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		found, err := search.Collect(s, search.Person, pointers.SearchResults{})
		search.Response(found, "")
		if err != nil {
			b.Fatal(err)
		}
	}
}
