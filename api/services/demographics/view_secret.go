package demographics

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// extensionRemoval is the suffix of the current and legacy URLs for a removal from registration.
const extensionRemoval = "/Extension-PDS-RemovalFromRegistration"

func isRemoval(url string) bool { return strings.HasSuffix(url, extensionRemoval) }

// isInternalRemoval reports whether an extension has a confidential reason for removal from registration.
func isInternalRemoval(extension []byte) bool {
	if !isRemoval(fhir.StringField(extension, "url")) {
		return false
	}
	internal := false
	each(gjson.GetBytes(extension, "extension"), func(part gjson.Result) {
		code := part.Get("valueCodeableConcept.coding.0.code")
		internal = internal || code.Exists() && !publicRemoval(code.Str)
	})
	return internal
}

func publicRemoval(code string) bool {
	switch code {
	case "DEA", "EMB", "SCT", "NIT", "TRA", "ORR":
		return true
	}
	return false
}

// withoutSecrets redacts the reasons for removal and the consents that the application may not see. If placeless is
// set, it drops the removal altogether, because it can reveal the patient's country. This is the only view that decodes
// the JSON, and it is rarely needed.
func withoutSecrets(body []byte, allowed access.Attributes, placeless bool) ([]byte, error) {
	tree, err := fhir.ParseJSON(body)
	if err != nil {
		return nil, fmt.Errorf("demographics: stored Patient: %w", err)
	}
	if !allowed.Has(access.ConfidentialRemovals) {
		publishRemoval(tree)
	}
	if list := tree.Get("extension"); list != nil {
		list.Items = slices.DeleteFunc(list.Items, func(e *fhir.Value) bool {
			return isHiddenConsent(e) || placeless && isRemoval(e.Get("url").Str())
		})
		if len(list.Items) == 0 {
			tree.Delete("extension")
		}
	}
	return tree.JSON(), nil
}

// isHiddenConsent reports whether e is a consent other than yes or no, which no caller may see.
func isHiddenConsent(e *fhir.Value) bool {
	if !strings.HasSuffix(e.Get("url").Str(), "/consent.html") {
		return false
	}
	value := codeOf(subExtension(e, "consentValue")).Str()
	return value != "1" && value != "2"
}

func publishRemoval(patient *fhir.Value) {
	for _, e := range patient.Get("extension").List() {
		if !isRemoval(e.Get("url").Str()) {
			continue
		}
		for _, part := range e.Get("extension").List() {
			coding := part.Get("valueCodeableConcept").Get("coding").At(0)
			if code := coding.Get("code"); code != nil && !publicRemoval(code.Str()) {
				coding.Set("code", fhir.NewString("ORR"))
				coding.Set("display", fhir.NewString("Other Reason"))
			}
		}
	}
}
