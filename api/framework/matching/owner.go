package matching

import (
	"context"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
)

const (
	otherPersonText = "The Patient has neither the birth date nor a first name of the person whose NHS number it has"
	// otherPersonWarning is a member of validate.WarningHeader.
	otherPersonWarning = `other-person="Patient"`
)

// OwnerCheck keeps a clinical record from being filed under another person's NHS number.
type OwnerCheck struct {
	Env   *service.Env
	Index Index
}

// Check returns an *fhir.Issue if a Patient that was sent with the NHS number n cannot be that number's owner. The
// sandbox gets a warning for validate.Warn instead. patient may be nil.
//
// An unknown number passes, because the record must not be lost. So does a very restricted patient's, because no search
// may confirm that patient's details.
func (c OwnerCheck) Check(ctx context.Context, n fhir.Number, patient *fhir.Value) (warning string, err error) {
	d := DetailsOf(patient)
	if _, dated := fhir.ParseDate(d.Birth); !dated || len(d.Names) == 0 || n == "" {
		return "", nil
	}
	m := Matcher{Store: c.Env.Store, Index: c.Index}
	look := m.Store.Within(0)
	owner, _, err := m.read(ctx, look, n, nil)
	if err != nil {
		return "", err
	}
	if owner.Demographics.Birth == d.Birth { // as for nearly every record
		return "", nil
	}
	if owner.Number == "" || owner.Security == people.VeryRestricted {
		return "", nil
	}
	identity, err := m.identity(ctx, look, owner)
	if err != nil {
		return "", err
	}
	switch {
	case !contradictsOwner(d, identity):
		return "", nil
	case c.Env.Sandbox:
		return otherPersonWarning, nil
	}
	return "", &fhir.Issue{
		Status: 400, Severity: "error", Type: "invalid", Diagnostics: otherPersonText,
		Detail: "check the NHS number against the patient's name and birth date",
	}
}

// isSameDate reports whether two FHIR dates are equal, or one is the year or the month of the other.
func isSameDate(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
