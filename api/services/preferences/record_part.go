package preferences

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// recordPart adds the opt-out to the whole record, for the patient only.
func recordPart() service.RecordPart {
	spec := service.ExportSpec{Table: record.Preferences, Types: []string{"Consent"}, Resources: consentInR4}
	return spec.RecordPart("", "Consent")
}

// consentInR4 converts a stored Consent, which is FHIR STU3. As there, the status "active" means opted out.
func consentInR4(_ record.Reader, rec record.Record) ([]service.Resource, error) {
	stored, err := fhir.ParseJSON(rec.Body)
	if err != nil {
		return nil, txn.ErrCorrupt
	}
	concept := func(system, code string) *fhir.Value {
		return fhir.Object("coding", fhir.Array(fhir.Object("system", system, "code", code)))
	}
	meta := stored.Get("meta")
	consent := fhir.Object("resourceType", "Consent", "id", stored.Get("id"),
		"meta", fhir.Object("versionId", meta.Get("versionId"), "lastUpdated", meta.Get("lastUpdated")),
		"status", stored.Get("status"),
		"scope", concept("http://terminology.hl7.org/CodeSystem/consentscope", "patient-privacy"),
		"category", fhir.Array(concept("http://loinc.org", "59284-0")),
		"patient", fhir.Object("reference", "Patient/"+string(rec.Key.Subject)),
		"dateTime", stored.Get("dateTime"), "organization", stored.Get("organization"), "policy", stored.Get("policy"),
		"provision", fhir.Object("type", "deny", "purpose", stored.Get("purpose")))
	return []service.Resource{service.ResourceOf(consent.JSON())}, nil
}
