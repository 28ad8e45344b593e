package proxies

import (
	"cmp"
	"slices"
	"time"

	"vertebra/api/fhir"
)

// nextStatuses lists the statuses that may follow each status.
var nextStatuses = map[string][]string{
	proposed:       {active, rejected, inactive, enteredInError},
	active:         {inactive, enteredInError},
	inactive:       {active, enteredInError},
	rejected:       {proposed, enteredInError},
	enteredInError: {enteredInError},
}

// patch is a change to a role. Empty fields are left unchanged.
type patch struct {
	status     string
	basis, end *fhir.Value
	// extensions replace the stored ones with the same URLs.
	extensions []*fhir.Value
}

// parsePatch parses a JSON Patch, and makes the checks that do not depend on the role.
func parsePatch(body []byte) (p patch, err error) {
	operations, err := fhir.ParseJSON(body)
	if err != nil || len(operations.List()) == 0 {
		return p, invalid(400, "INVALID_PATCH_FORMAT", "The body must be a JSON Patch with at least one operation")
	}
	if err := checkSize(operations); err != nil {
		return p, err
	}
	for _, operation := range operations.List() {
		if err := p.add(operation.Get("op").Str(), operation.Get("path").Str(), operation.Get("value")); err != nil {
			return p, err
		}
	}
	return p, cmp.Or(checkReasons(p.extensions, p.status != ""), checkGrantors(p.extensions, false, 400))
}

// add adds one operation to the patch.
func (p *patch) add(op, path string, value *fhir.Value) error {
	if op != "add" && op != "replace" || path == "" || value == nil {
		return invalid(400, "INVALID_PATCH_FORMAT", "Each operation must be add or replace, with a path and a value")
	}
	switch path {
	case "/status":
		if p.status = value.Str(); nextStatuses[p.status] == nil {
			return invalid(422, "INVALID_STATUS_CODE", "The value of /status is not a status of a role")
		}
	case "/policyRule":
		p.basis = unlisted(value)
		return checkBasis(p.basis)
	case "/provision/period/end":
		p.end = value
	case "/extension/-":
		if value.Kind != fhir.KindArray {
			return invalid(400, "INVALID_PATCH_FORMAT", "The value of /extension/- must be a list of extensions")
		}
		p.extensions = replaceExtensions(p.extensions, value.Items)
	default:
		return invalid(422, "INVALID_PATCH_PATH",
			"The path must be /status, /policyRule, /provision/period/end or /extension/-")
	}
	return nil
}

// replaceExtensions returns a copy of old in which each new extension replaces those with its URL, or is appended.
func replaceExtensions(old, replacements []*fhir.Value) []*fhir.Value {
	all := slices.Clone(old)
	for _, e := range replacements {
		same := func(other *fhir.Value) bool { return other.Get("url").Str() == e.Get("url").Str() }
		at := slices.IndexFunc(all, same)
		if at < 0 {
			at = len(all)
		}
		all = slices.Insert(slices.DeleteFunc(all, same), at, e)
	}
	return all
}

// onlyRevokes reports whether the patch makes a role inactive and changes nothing else but the reason.
func (p patch) onlyRevokes() bool {
	return p.status == inactive && p.basis == nil && p.end == nil && len(p.extensions) == 1
}

// ends reports whether the patch gives a role a status that is not open.
func (p patch) ends() bool { return p.status != "" && p.status != active && p.status != proposed }

// applyTo changes a Consent without any checks.
func (p patch) applyTo(consent *fhir.Value) {
	if p.status != "" {
		consent.Set("status", fhir.NewString(p.status))
	}
	if p.basis != nil {
		consent.Set("policyRule", p.basis)
	}
	if p.end != nil {
		objectIn(objectIn(consent, "provision"), "period").Set("end", p.end)
	}
	consent.Set("extension", fhir.NewArray(replaceExtensions(consent.Get("extension").List(), p.extensions)...))
}

// change applies the patch to a role of the two people, and checks the result.
func (p patch) change(r role, patient, proxy person, now time.Time) error {
	if p.status != "" && !slices.Contains(nextStatuses[r.status()], p.status) {
		return invalid(422, "INVALID_STATE_TRANSITION", "A role that is "+r.status()+" cannot become "+p.status)
	}
	p.applyTo(r.consent)
	if p.onlyRevokes() { // neither the size nor the stored content ever prevents a revocation
		reason := fhir.Object("resourceType", "Consent", "status", inactive, "extension", fhir.NewArray(p.extensions...),
			"scope", concept(scopeSystem, "patient-privacy"), "category", fhir.Array(concept(categorySystem, "INFA")))
		return contentRules.Check(reason).Reject(nil, invalidContent)
	}
	if err := checkConsent(r.consent, 400); err != nil {
		return err
	}
	if err := checkSize(r.consent); err != nil || p.status == "" || !r.open() {
		return err
	}
	return cmp.Or(checkLimits(r), checkPair(r, patient, proxy, now), checkUnique(patient, proxy, r.id()))
}
