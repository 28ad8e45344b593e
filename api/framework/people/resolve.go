package people

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// Patient is the patient that an NHS number resolves to, as one caller may see them.
type Patient struct {
	// Holder describes the surviving NHS number.
	Holder
	// Redaction is what must be removed from responses to the caller. It is nil if the caller may see everything.
	Redaction *Redaction
	// OtherPatient reports that the caller is signed in as a patient, and has none of this patient's numbers.
	OtherPatient bool
}

// Resolve finds the patient who has or had the number n. If visit is not nil, Resolve calls it for each of the
// patient's numbers, in the order of [ViewFunc.Each]. The service must check its visibility rule against the result's
// Security before it discloses anything that visit has read.
func Resolve(ctx context.Context, view ViewFunc, caller access.Caller, n fhir.Number,
	visit func(record.Reader, Holder) error) (Patient, error) {
	p := Patient{OtherPatient: caller.Mode == access.Patient}
	err := view.Each(ctx, n, func(r record.Reader, holder Holder) error {
		if string(holder.Number) == caller.Patient {
			p.OtherPatient = false
		}
		if holder.Into == "" {
			p.Holder, p.Redaction = holder, holder.Restrictions.For(caller)
		}
		if visit == nil {
			return nil
		}
		return visit(r, holder)
	})
	return p, err
}

// AsOwner returns the caller to use in an access check for an NHS number. A patient who is signed in under another of
// their own numbers is returned as signed in under this one. Any other caller is returned unchanged, without a read.
func (s ViewFunc) AsOwner(ctx context.Context, caller access.Caller, number string) (access.Caller, error) {
	if caller.Mode != access.Patient || caller.Patient == number {
		return caller, nil
	}
	// Reading from the requested number puts a denied request in that patient's access record.
	requested, valid := fhir.ParseNumber(number)
	if !valid {
		return caller, nil
	}
	numbers, err := s.Numbers(ctx, requested)
	if errors.Is(err, ErrCircle) {
		return caller, nil
	}
	if err == nil && slices.Contains(numbers, fhir.Number(caller.Patient)) {
		caller.Patient = number
	}
	return caller, err
}
