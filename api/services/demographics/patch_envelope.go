package demographics

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// Limits on one PATCH. A Patient has about thirty parts that can be changed.
const (
	maxPatchBytes      = 256 << 10
	maxPatchOperations = 100
)

// parsePatches returns the operations in the envelope {"patches":[...]}, or in a bare JSON Patch array.
func parsePatches(body []byte) ([]*fhir.Value, error) {
	if len(body) > maxPatchBytes {
		return nil, issues.InvalidUpdate(fmt.Sprintf("the request is too large: the limit is %d bytes", maxPatchBytes))
	}
	if len(strings.TrimSpace(string(body))) == 0 {
		return nil, issues.InvalidUpdate("No patches found")
	}
	envelope, err := fhir.ParseJSON(body)
	if err != nil {
		var syntax *fhir.SyntaxError
		errors.As(err, &syntax)
		return nil, issues.InvalidUpdate("the request is not valid JSON - " + fhir.Truncate(syntax.Error()))
	}
	patches := envelope.Get("patches").List()
	if envelope.Kind == fhir.KindArray {
		patches = envelope.Items
	}
	switch {
	case len(patches) == 0:
		return nil, issues.InvalidUpdate("No patches found")
	case len(patches) > maxPatchOperations:
		return nil, issues.InvalidUpdate("more than " + strconv.Itoa(maxPatchOperations) + " patches")
	}
	return patches, nil
}

func checkOp(p *fhir.Value, at string) error {
	if p.Kind != fhir.KindObject {
		return issues.InvalidValue(pythonValue(p), at)
	}
	op := p.Get("op")
	if op == nil {
		return issues.MissingValue(at + "/op")
	}
	switch fhir.PatchOp(op.Str()) {
	case fhir.PatchAdd, fhir.PatchReplace, fhir.PatchRemove, fhir.PatchTest:
		return nil
	}
	return issues.InvalidValue(valueText(op), at+"/op")
}

func parseOperation(p *fhir.Value, at string) (fhir.PatchOperation, error) {
	o := fhir.PatchOperation{Op: fhir.PatchOp(p.Get("op").Str())}
	path := p.Get("path")
	if path == nil {
		return o, issues.MissingValue(at + "/path")
	}
	var ok bool
	if o.Path, ok = fhir.ParsePointer(path.Str()); !ok || len(o.Path) == 0 {
		return o, issues.InvalidValue(valueText(path), at+"/path")
	}
	if o.Op == fhir.PatchRemove {
		return o, nil
	}
	if o.Value = p.Get("value"); o.Value == nil {
		return o, issues.MissingValue(at + "/value")
	}
	if hasNull(o.Value) {
		return o, issues.InvalidValue("null", at+"/value")
	}
	canonicalURLs(o.Value)
	o.Value.Text = canonicalURL(o.Value.Text)
	return o, nil
}

// hasNull reports whether v contains a null, which FHIR forbids.
func hasNull(v *fhir.Value) bool {
	if v.Kind == fhir.KindNull {
		return true
	}
	for _, item := range v.Items {
		if hasNull(item) {
			return true
		}
	}
	for _, p := range v.Properties {
		if hasNull(p.Value) {
			return true
		}
	}
	return false
}

// canonicalURLs replaces the legacy prefix of extension URLs in v, which older clients still send.
func canonicalURLs(v *fhir.Value) {
	for _, item := range v.Items {
		canonicalURLs(item)
	}
	for _, p := range v.Properties {
		if p.Name == "url" {
			p.Value.Text = canonicalURL(p.Value.Text)
		}
		canonicalURLs(p.Value)
	}
}

const ukCore = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-"

func canonicalURL(url string) string {
	if rest, ok := strings.CutPrefix(url, "https://fhir.nhs.uk/R4/StructureDefinition/Extension-UKCore-"); ok {
		return ukCore + rest
	}
	return url
}
