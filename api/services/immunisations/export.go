package immunisations

import (
	"bytes"
	"strings"

	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// ExportSpec declares that exports have vaccinations. A resource's Kind is its vaccine type.
func ExportSpec() service.ExportSpec {
	return service.ExportSpec{Table: record.Immunisations, Types: []string{"Immunization"},
		Resources: func(r record.Reader, rec record.Record) ([]service.Resource, error) {
			s, err := decodeFiled(r, rec)
			one := service.Resource{Type: "Immunization", ID: s.id(), Kind: s.vaccine, Parties: s.parties()}
			if err == nil && !s.deleted {
				one.Body, err = s.exported()
			}
			return []service.Resource{one}, err
		}}
}

// exported returns the vaccination as valid FHIR. It parses the record only if that may be necessary.
func (s vaccination) exported() ([]byte, error) {
	if !hasCapitalIn(s.record.Body, `"use":"`) && !hasCapitalIn(s.record.Body, `"type":"`) {
		return s.record.Body, nil
	}
	resource, err := s.resource()
	if err != nil {
		return nil, err
	}
	lowerAddressCodes(resource)
	return resource.JSON(), nil
}

// hasCapitalIn reports whether compact JSON has a code of an address that follows prefix and is not in lower case.
func hasCapitalIn(body []byte, prefix string) bool {
	for {
		_, after, found := bytes.Cut(body, []byte(prefix))
		if !found {
			return false
		}
		var value []byte
		value, body, _ = bytes.Cut(after, []byte(`"`))
		switch lower := strings.ToLower(string(value)); lower {
		case "home", "work", "temp", "old", "billing", "postal", "physical", "both":
			if lower != string(value) {
				return true
			}
		}
	}
}
