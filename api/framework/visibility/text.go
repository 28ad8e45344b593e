package visibility

// These keep a FHIR data type with its free text, but without its extensions. A pseudonymised export must not use them.
var (
	// Text keeps any string that is not empty.
	Text = StringIf(func(string) bool { return true })
	// CodingWithText keeps a Coding from any code system.
	CodingWithText = Object(Elements{
		"system": Text, "version": Text, "code": Text, "display": Text, "userSelected": Boolean,
	})
	// ConceptWithText keeps a CodeableConcept.
	ConceptWithText = Object(Elements{"coding": CodingWithText, "text": Text})
	// QuantityWithText keeps a Quantity with any unit.
	QuantityWithText = Object(Elements{"value": Number, "comparator": Text, "unit": Text, "system": Text, "code": Text})
)
