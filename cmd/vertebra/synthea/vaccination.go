package synthea

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"vertebra/api/fhir"
)

const (
	cvxSystem    = "http://hl7.org/fhir/sid/cvx"
	snomedSystem = "http://snomed.info/sct"
	nullSystem   = "http://terminology.hl7.org/CodeSystem/v3-NullFlavor"
	procedureURL = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-VaccinationProcedure"
	// anyVaccination is the SNOMED CT procedure "Administration of vaccine to produce active immunity".
	anyVaccination = "33879002"
)

// diseasesOf returns the SNOMED CT codes of the diseases that a CVX code targets. It covers the COVID-19 vaccines, and
// those in Synthea's immunisation schedule whose diseases are exactly those of a built-in vaccine type.
func diseasesOf(cvx int) []string {
	switch cvx {
	case 3: // measles, mumps and rubella
		return []string{"14189004", "36989005", "36653000"}
	case 8, 43: // hepatitis B
		return []string{"66071002"}
	case 33, 133: // pneumococcal
		return []string{"16814004"}
	case 49: // Hib
		return []string{"709410003"}
	case 62: // HPV
		return []string{"240532009"}
	case 114, 136: // MenACWY
		return []string{"23511006"}
	case 119: // rotavirus
		return []string{"186150001"}
	case 121: // shingles
		return []string{"4740000"}
	case 140: // influenza
		return []string{"6142004"}
	case 207, 208, 210, 211, 212, 213: // COVID-19
		return []string{"840539006"}
	}
	return nil
}

func snomedConcept(code string) *fhir.Value {
	return fhir.Object("coding", fhir.Array(fhir.Object("system", snomedSystem, "code", code)))
}

// targetDiseases returns the targetDisease list for a vaccineCode.
func targetDiseases(vaccine *fhir.Value) (*fhir.Value, error) {
	for _, coding := range vaccine.Get("coding").List() {
		cvx, err := strconv.Atoi(coding.Get("code").Str())
		if err != nil || coding.Get("system").Str() != cvxSystem {
			continue
		}
		var diseases []*fhir.Value
		for _, code := range diseasesOf(cvx) {
			diseases = append(diseases, snomedConcept(code))
		}
		if diseases == nil {
			return nil, fmt.Errorf("no vaccine type is known for CVX code %02d", cvx)
		}
		return fhir.NewArray(diseases...), nil
	}
	return nil, errors.New("it has no CVX code")
}

// vaccination converts an Immunization to a vaccination record.
func (all patients) vaccination(source *fhir.Value) (*fhir.Value, error) {
	p, found := all.find(source.Get("patient"))
	if !found {
		return nil, errNoPatient
	}
	contained, err := fhir.ParseJSON([]byte(p.contained))
	if err != nil {
		return nil, err
	}
	vaccine := source.Get("vaccineCode")
	diseases, err := targetDiseases(vaccine)
	if err != nil {
		return nil, err
	}
	procedure := snomedConcept(anyVaccination)
	if name := cmp.Or(vaccine.Get("text"), vaccine.Get("coding").At(0).Get("display")); name != nil {
		procedure.Set("text", name)
	}
	occurred := source.Get("occurrenceDateTime")
	if at, err := time.Parse(time.RFC3339, occurred.Str()); err == nil { // the service accepts only British offsets
		occurred = fhir.NewString(at.UTC().Format("2006-01-02T15:04:05.999-07:00"))
	}
	all.rewriteReferences(source)
	unknown, place := identifier(nullSystem, "UNK"), source.Get("location")
	return fhir.Object("resourceType", "Immunization", "contained", fhir.Array(contained),
		"extension", fhir.Array(fhir.Object("url", procedureURL, "valueCodeableConcept", procedure)),
		"identifier", fhir.Array(identifier(idSystem, source.Get("id").Str())),
		"status", source.Get("status"), "vaccineCode", vaccine, "patient", fhir.Object("reference", "#patient"),
		"occurrenceDateTime", occurred, "recorded", cmp.Or(source.Get("recorded"), occurred),
		"primarySource", source.Get("primarySource"),
		"location", fhir.Object("identifier", cmp.Or(place.Get("identifier"), unknown), "display", place.Get("display")),
		"performer", fhir.Array(fhir.Object("actor", fhir.Object("type", "Organization", "identifier", unknown))),
		"protocolApplied", fhir.Array(fhir.Object("targetDisease", diseases, "doseNumberString", "Not recorded")),
	), nil
}
