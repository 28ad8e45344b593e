package demographics_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"vertebra/api/framework/matching"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/index"
	"vertebra/storage/record"
)

func TestScreenAgreesWithCompare(t *testing.T) {
	const minScore = 0.9
	rng := rand.New(rand.NewPCG(1, 0))
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	var probes []matching.Probe
	var patients []record.Record
	var documents []index.Document
	for range 60 {
		name := matching.Name{Family: pick("Smith", "Smyth", "James"), Given: pick("James", "Jim", "J", "Smith")}
		p := matching.Probe{Name: name, Gender: pick("male", "female"), Birth: "1970-01-02", Postcode: pick("LS1 6AE", "M1 1AA")}
		seed, err := demographics.ParseSeed(fmt.Appendf(nil, `{"resourceType":"Patient","id":"9990000018","gender":%q,`+
			`"birthDate":%q,"name":[{"use":"usual","family":%q,"given":[%q]}],"address":[{"use":"home","postalCode":%q}],`+
			`"meta":{"security":[{"code":%q}]}}`, p.Gender, p.Birth, p.Family, p.Given, p.Postcode, pick("U", "U", "R", "V")))
		if err != nil {
			t.Fatal(err)
		}
		m, err := txn.Run(service.Empty{}, seed.Subject(), seed.Put)
		if err != nil {
			t.Fatal(err)
		}
		w := m.Writes[0]
		p.Gender, p.Given = pick(p.Gender, p.Gender, ""), pick(p.Given, p.Given, "")
		probes, documents = append(probes, p), append(documents, w.Document)
		patients = append(patients, record.Record{Key: w.Key, Attributes: w.Attributes, Body: w.Body})
	}
	screen := demographics.NewScreen(documents)
	for self, p := range probes {
		marked := make([]bool, len(patients))
		screen.Mark(self, p, minScore, marked)
		for other, patient := range patients {
			fit, err := demographics.Index{}.Compare(service.Empty{}, patient, p)
			if err != nil || other != self && (marked[other] && marked[self]) != (fit.Score >= minScore) {
				t.Fatalf("%+v: marked is %t with the score %v, %v, for %s", p, marked[other], fit.Score, err, patient.Body)
			}
		}
	}
}
