package dos

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/rest"
)

const (
	resourceType = "HealthcareService"

	numberSystem = "https://fhir.nhs.uk/Id/dos-service-id"
	methodSystem = "urn:vertebra:referral-method"

	ageExtension      = "urn:vertebra:age-range"
	capacityExtension = "urn:vertebra:capacity"
	publicExtension   = "urn:vertebra:public"
	commentExtension  = "http://hl7.org/fhir/StructureDefinition/contactpoint-comment"
)

// listing holds the fields that a search compares. It is immutable, and shares no memory with the resource.
type listing struct {
	id, number, provider string
	types, specialties   []Code
	takesEReferrals      bool
	// point is zero if cell is nowhere.
	cell  cell
	point point
	ages  ageRange
	hours hours
}

// listingOf returns nil for a service that no search can find.
func listingOf(id string, resource *fhir.Value) *listing {
	types, specialties := codesOf(resource.Get("type")), codesOf(resource.Get("specialty"))
	provider := providerOf(resource)
	if active := resource.Get("active"); active != nil && !isTrue(active) {
		return nil
	}
	if types == nil && specialties == nil && provider == "" {
		return nil
	}
	l := &listing{
		id: strings.Clone(id), number: identifierIn(resource, numberSystem), provider: provider,
		types: types, specialties: specialties, takesEReferrals: TakesEReferrals(resource),
		cell: nowhere, ages: agesOf(resource), hours: hoursOf(resource),
	}
	position := locationOf(resource).Get("position")
	p := directory.Position{Latitude: decimal(position.Get("latitude")), Longitude: decimal(position.Get("longitude"))}
	if p.Validate() == nil {
		l.cell, l.point = cellAt(rowOf(p.Latitude), columnOf(p.Longitude)), pointOf(p)
	}
	return l
}

// providerCodes returns an ODS code as the key of an index.
func providerCodes(provider string) []Code { return []Code{{Code: strings.ToUpper(provider)}} }

// TakesEReferrals reports whether a HealthcareService takes part in e-referrals.
func TakesEReferrals(resource *fhir.Value) bool {
	return AnyOf{{methodSystem, "e-referral"}}.matches(codesOf(resource.Get("referralMethod")))
}

// decimal returns NaN unless v is a number.
func decimal(v *fhir.Value) float64 {
	if v == nil || v.Kind != fhir.KindNumber {
		return math.NaN()
	}
	return parseDecimal(v.Text)
}

// parseDecimal returns NaN unless text is a finite decimal number.
func parseDecimal(text string) float64 {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || strings.Trim(text, "0123456789.+-eE") != "" {
		return math.NaN()
	}
	return n
}

func codesOf(concepts *fhir.Value) (codes []Code) {
	for _, concept := range items(concepts) {
		for _, coding := range items(concept.Get("coding")) {
			if code := coding.Get("code").Str(); code != "" {
				codes = append(codes, Code{strings.Clone(coding.Get("system").Str()), strings.Clone(code)})
			}
		}
	}
	return codes
}

// sameSystem ignores the scheme and case, as the register does.
func sameSystem(a, b string) bool {
	trim := func(s string) string { return strings.TrimPrefix(strings.TrimPrefix(s, "https://"), "http://") }
	return a == b || strings.EqualFold(trim(a), trim(b))
}

func identifierIn(element *fhir.Value, system string) string {
	id := first(element.Get("identifier"), func(id *fhir.Value) bool { return sameSystem(id.Get("system").Str(), system) })
	return strings.Clone(id.Get("value").Str())
}

func providerOf(resource *fhir.Value) string {
	provider := resource.Get("providedBy")
	return strings.ToUpper(identifierIn(cmp.Or(provider.At(0), provider), rest.OrganisationSystem))
}

func locationOf(resource *fhir.Value) *fhir.Value {
	return first(resource.Get("contained"), func(v *fhir.Value) bool { return v.Get("resourceType").Str() == "Location" })
}

func extensionOf(element *fhir.Value, url string) *fhir.Value {
	return first(element.Get("extension"), func(v *fhir.Value) bool { return v.Get("url").Str() == url })
}

// first returns the first item that satisfies a condition, or nil.
func first(list *fhir.Value, is func(*fhir.Value) bool) *fhir.Value {
	all := items(list)
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i]
	}
	return nil
}

// items returns an array's items, or a single value as a list, because the register accepts both forms.
func items(v *fhir.Value) []*fhir.Value {
	if isAbsent(v) || v.Kind == fhir.KindArray {
		return v.List()
	}
	return []*fhir.Value{v}
}

func isAbsent(v *fhir.Value) bool { return v == nil || v.Kind == fhir.KindNull }

func isTrue(v *fhir.Value) bool { return v != nil && v.Kind == fhir.KindBool && v.Text == "true" }
