package people

import "vertebra/api/fhir"

// VerifiedIdentifier returns the first identifier of a Patient that the register builds itself: the NHS number, with
// the verification status that national clients require.
func VerifiedIdentifier(n fhir.Number) *fhir.Value {
	const status = "UKCore-NHSNumberVerificationStatus"
	verified := fhir.Object("system", "https://fhir.hl7.org.uk/CodeSystem/"+status,
		"version", "1.0.0", "code", "01", "display", "Number present and verified")
	extension := fhir.Object("url", "https://fhir.hl7.org.uk/StructureDefinition/Extension-"+status,
		"valueCodeableConcept", fhir.Object("coding", fhir.Array(verified)))
	return fhir.Object("system", NumberSystem, "value", string(n), "extension", fhir.Array(extension))
}
