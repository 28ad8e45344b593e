package bulk

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/bulk/measure"
)

// seedMeasures handles seed.measures, which is the word "fixtures". It gives the persona app:bulk-dars an example.
func (s *server) seedMeasures(seed service.Seed) (service.SeedFunc, error) {
	var word string
	if err := seed.Take("measures", &word); err != nil || word != "" && word != "fixtures" {
		return nil, &service.SeedError{Field: "seed.measures", Reason: `must be "fixtures"`}
	}
	return func(ctx context.Context, update service.UpdateFunc) error {
		if word == "" {
			return nil
		}
		m, err := parseMeasure(diabetesMeasure(), "d1abe7e5000000000000000000000001")
		if err != nil {
			return err
		}
		owner, _ := access.PersonaCaller("app:bulk-dars")
		return service.SeedAt("seed.measures", update(ctx, measures.subject(owner.Application), func(tx *txn.Tx) error {
			if tx.Version(measures.nameKey(owner.Application, m.Name)) != 0 {
				return nil // a fixture never replaces a Measure
			}
			return measures.insert(tx, owner.Application, m)
		}))
	}, nil
}

// diabetesMeasure returns the eight care processes of the National Diabetes Audit, and a group for all of them. Its
// SNOMED CT codes are examples: the audit's own lists are much longer.
func diabetesMeasure() *fhir.Value {
	concept := func(system, code string) *fhir.Value {
		coding := fhir.Object("system", "http://terminology.hl7.org/CodeSystem/"+system, "code", code)
		return fhir.Object("coding", fhir.Array(coding))
	}
	query := func(filter string) *fhir.Value {
		return fhir.Object("language", "application/x-fhir-query", "expression", filter)
	}
	population := func(code, filter string, more *fhir.Value) *fhir.Value {
		return fhir.Object("modifierExtension", more, "code", concept("measure-population", code), "criteria", query(filter))
	}
	group := func(id, eligible, care string, more *fhir.Value) *fhir.Value {
		practice := fhir.Object("language", "text/fhirpath", "expression", "Patient.generalPractitioner")
		return fhir.Object("id", id, "population", fhir.Array(
			population("initial-population", "Condition?code=46635009,44054006", nil),
			population("denominator", eligible, nil),
			population("numerator", care, more),
		), "stratifier", fhir.Array(fhir.Object("criteria", practice)))
	}
	const hba1c, fromTwelve = "Observation?code=999791000000106", "Patient?age=ge12"
	all, others := fhir.Array(group("hba1c", "Patient", hba1c, nil)), fhir.Array()
	for _, process := range []struct{ id, filter string }{
		{"blood-pressure", "Observation?code=75367002,271649006"},
		{"cholesterol", "Observation?code=1005671000000105"},
		{"creatinine", "Observation?code=1000731000000107"},
		{"urine-albumin", "Observation?code=1023491000000104"},
		{"feet", "Procedure?code=401191002"},
		{"bmi", "Observation?code=60621009"},
		{"smoking", "Observation?code=77176002,8517006,266919005"},
	} {
		all.Items = append(all.Items, group(process.id, fromTwelve, process.filter, nil))
		others.Items = append(others.Items, fhir.Object("url", measure.IncludeURL, "valueExpression", query(process.filter)))
	}
	all.Items = append(all.Items, group("all-eight", fromTwelve, hba1c, others))
	return fhir.Object("resourceType", "Measure", "name", "DiabetesCareProcesses", "status", "active",
		"scoring", concept("measure-scoring", "proportion"), "group", all)
}
