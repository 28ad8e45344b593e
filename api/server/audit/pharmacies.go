package audit

import (
	"context"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// PrescriptionParties returns the ODS codes of the organisations that wrote the prescriptions under an NHS number, and of
// those that were nominated for them or have held them.
type PrescriptionParties func(record.Reader, record.Subject) (prescribers, pharmacies []string, err error)

// pharmacies recognises the accesses of pharmacies to one patient's record. A pharmacy reveals where a restricted patient
// goes, to anyone who has their phone.
type pharmacies struct {
	// known says for each ODS code that has been considered whether it is a pharmacy's.
	known       map[string]bool
	prescribers map[string]bool
	// isListed reports whether the directory lists an organisation as a pharmacy.
	isListed func(code string) bool
}

// pharmaciesOf returns the pharmacies of a restricted or very restricted patient, and nil for any other patient.
func (s *server) pharmaciesOf(ctx context.Context, view people.ViewFunc, person record.Subject) (*pharmacies, error) {
	if holder, err := view.Survivor(ctx, fhir.Number(person)); err != nil || holder.Restrictions == nil {
		return nil, err
	}
	p := &pharmacies{known: map[string]bool{}, prescribers: map[string]bool{}, isListed: func(code string) bool {
		listed, _, err := directory.Lookup(ctx, s.env.Store.Within(directory.MaxAge), code)
		return err != nil || listed.PrimaryRole == directory.RolePharmacy // in doubt, hide it
	}}
	return p, view.Each(ctx, fhir.Number(person), func(r record.Reader, of people.Holder) error {
		patient, _, err := r.Get(people.Key(of.Number))
		if err != nil {
			return err
		}
		// These are the nominated pharmacy, the dispensing doctor and the supplier of appliances.
		for _, code := range gjson.GetBytes(patient.Body, "extension.#.valueReference.identifier.value").Array() {
			p.known[strings.ToUpper(code.Str)] = true
		}
		prescribers, dispensers, err := s.prescriptions(r, record.Subject(of.Number))
		for _, code := range prescribers {
			p.prescribers[strings.ToUpper(code)] = true
		}
		for _, code := range dispensers {
			p.known[strings.ToUpper(code)] = true
		}
		return err
	})
}

// made reports whether a pharmacy made an access. It is false if p is nil.
func (p *pharmacies) made(e *Entry) bool {
	if p == nil || e.Patient != "" {
		return false
	}
	code := strings.ToUpper(e.Organisation)
	if e.Service == "prescriptions" {
		switch e.Operation {
		case "ReleasePrescriptions", "SendTask", "SendClaim", "UpdateStatus", "VerifySignature":
			if code != "" && !p.prescribers[code] {
				p.known[code] = true
			}
			return true
		case "ProcessMessage": // an order, a cancellation or a dispense
			if !p.prescribers[code] {
				return true
			}
		}
	}
	if _, considered := p.known[code]; !considered && code != "" {
		p.known[code] = p.isListed(code)
	}
	return code != "" && p.known[code]
}
