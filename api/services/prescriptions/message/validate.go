package message

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
)

func sortedMembers(v *fhir.Value) []fhir.Property {
	return slices.SortedFunc(slices.Values(v.Properties), func(a, b fhir.Property) int { return cmp.Compare(a.Name, b.Name) })
}

// Validate validates any message of the service. It skips the signature, because clients validate before signing.
func Validate(body []byte, now time.Time) error {
	root, err := parse(body)
	if err != nil {
		return err
	}
	switch kind(root) {
	case "Claim":
		_, err = ParseClaim(body)
	case "Task":
		_, _, err = ParseTask(body)
	case "Parameters":
		_, err = ParseRelease(Parameters{root}, true)
	default:
		err = validateBundle(root, now)
	}
	return err
}

func validateBundle(root *fhir.Value, now time.Time) error {
	b, err := bundleOf(root)
	if err != nil {
		return err
	}
	switch b.Event {
	case OrderEvent:
		_, err = ParseOrder(b, Signatures{Unsigned: true}, now)
	case UpdateEvent:
		_, err = ParseCancel(b)
	case DispenseEvent:
		_, err = ParseDispense(b)
	default:
		err = b.UnknownEvent()
	}
	return err
}

// routes holds the methods of each path, relative to a FHIR prefix.
var routes = map[string][]string{
	"/$process-message": {"POST"}, "/$prepare": {"POST"}, "/$verify-signature": {"POST"}, "/$validate": {"POST"},
	"/metadata": {"GET"}, "/Task/$release": {"POST"}, "/Task/$release-unattended": {"POST"}, "/Task": {"GET", "POST"},
	"/Claim": {"POST"}, "": {"POST"},
}

// AllowedMethods returns the methods of a path relative to a FHIR prefix, and whether the path exists.
func AllowedMethods(path string) (methods []string, known bool) {
	methods, known = routes[path]
	return methods, known
}

// AllowedClinicalMethods is like AllowedMethods, for the clinical tracker.
func AllowedClinicalMethods(path string) (methods []string, known bool) {
	id, one := strings.CutPrefix(path, "/RequestGroup/")
	switch {
	case path == "":
		return []string{"POST"}, true
	case path == "/RequestGroup", one && id != "" && !strings.Contains(id, "/"):
		return []string{"GET"}, true
	}
	return nil, false
}
