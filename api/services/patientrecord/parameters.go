package patientrecord

import (
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
)

// parameters holds the values of an operation's parameters by name.
type parameters map[string][]string

func invalid(diagnostics string) error {
	return errorCodes.Coded(400, "invalid", "INVALID_VALUE", "Invalid value", diagnostics)
}

// addBody adds the parameters of a Parameters resource. A value that is neither a string nor a number becomes "".
func (p parameters) addBody(body []byte) error {
	if len(body) == 0 {
		return nil
	}
	resource, err := fhir.ParseJSON(body)
	list := resource.Get("parameter")
	if err != nil || resource.Get("resourceType").Str() != "Parameters" || list != nil && list.Kind != fhir.KindArray {
		return invalid("The body must be a Parameters resource in JSON")
	}
	for _, parameter := range list.List() {
		name, value := parameter.Get("name").Str(), ""
		for _, field := range parameter.Properties {
			if strings.HasPrefix(field.Name, "value") {
				value = field.Value.Str()
				if field.Value.Kind == fhir.KindNumber {
					value = field.Value.Text
				}
			}
		}
		p[name] = append(p[name], value)
	}
	return nil
}

// allowOnly returns an error if there is any other parameter.
func (p parameters) allowOnly(known ...string) error {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if !slices.Contains(known, name) {
			return invalid("Unknown parameter '" + fhir.Truncate(name) + "'. Use " + strings.Join(known, ", "))
		}
	}
	return nil
}

// types returns the Patient and the types that _type lists, or all known types if it is absent.
func (p parameters) types(known []string) ([]string, error) {
	if p["_type"] == nil {
		return known, nil
	}
	types := []string{"Patient"}
	for name := range strings.SplitSeq(strings.Join(p["_type"], ","), ",") {
		name = strings.TrimSpace(name)
		if !slices.Contains(known, name) {
			return nil, invalid("_type must list some of " + strings.Join(known, ", "))
		}
		if !slices.Contains(types, name) {
			types = append(types, name)
		}
	}
	return types, nil
}

// pastTime returns the value of _at, or the zero time if it is absent.
func (p parameters) pastTime(now time.Time) (time.Time, error) {
	values := p["_at"]
	if values == nil {
		return time.Time{}, nil
	}
	// An unescaped plus sign in a URL arrives as a space.
	at, ok := fhir.ParseDateTime(strings.ReplaceAll(values[0], " ", "+"))
	switch {
	case len(values) > 1 || !ok || at.Offset == "" || at.Time.IsZero():
		return time.Time{}, invalid("_at must be one instant with an offset, such as 2025-03-01T12:00:00Z")
	case at.Time.After(now):
		return time.Time{}, invalid("_at must not be in the future")
	}
	return at.Time, nil
}
