package bulk

import (
	"testing"

	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

func TestExportDropsTypesWithoutARule(t *testing.T) {
	t.Parallel()
	source := service.ExportSpec{Resources: func(record.Reader, record.Record) ([]service.Resource, error) {
		return []service.Resource{{Type: "Specimen", Body: []byte("{}")}, {Type: "Communication", Body: []byte("{}")}, {Type: "Specimen"}}, nil
	}}
	for _, domain := range []string{"", "dars-0001"} {
		x := &exporter{order: order{Domain: domain}, server: &server{policy: visibility.NewPolicy(Visibility())}}
		shown, err := x.visible(source, nil, record.Record{}, &person{}, func(string) bool { return true })
		if err != nil || len(shown) != 1 || shown[0].Type != "Communication" {
			t.Errorf("domain %q: got %v, error %v; want only the Communication", domain, shown, err)
		}
	}
}

func TestPseudonymisedExportRejectsFiltersOnDroppedData(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"Patient?birthdate=1984":                              "",
		"Patient?birthdate=ge1984-01-01&birthdate=le1990-12":  "",
		"Patient?birthdate=ge1984-01&birthdate=le1990-12-31":  "",
		"Patient?birthdate=1984-01-01":                        "birthdate",
		"Patient?birthdate=le1984-01-01":                      "birthdate",
		"Patient?birthdate=ge1984-12-31":                      "birthdate",
		"Patient?birthdate=ge1984-03":                         "birthdate",
		"Patient?birthdate=ge1984-01-01T12:00:00Z":            "birthdate",
		"Patient?age=ge68&deceased=false":                     "",
		"Patient?general-practitioner=A83008":                 "general-practitioner",
		"Condition?code=44054006,http://snomed.info/sct|1234": "",
		"Condition?code=44054006,urn:local|1234":              "code",
		"Communication?category=urn:screening|breast":         "",
	} {
		f, err := parseFilter(text)
		if got := f.tooFine("research"); got != want || err != nil {
			t.Errorf("%s: rejected for %q, error %v; want %q", text, got, err, want)
		}
	}
	if f, _ := parseFilter("Patient?general-practitioner=A83008"); f.tooFine("planning") != "" {
		t.Error("an export for planning cannot filter by practice")
	}
}
