package prescriptions

import "vertebra/storage/record"

// Parties returns the ODS codes of the organisations that wrote the prescriptions under an NHS number, and of those that
// were nominated for them or have held them. The lists may have duplicates and empty codes.
func Parties(r record.Reader, person record.Subject) (prescribers, pharmacies []string, err error) {
	for p, err := range Retained(r, person) {
		if err != nil {
			return nil, nil, err
		}
		prescribers, pharmacies = append(prescribers, p.Prescriber.Organisation), append(pharmacies, p.Nominated)
		for _, former := range p.Nominations {
			pharmacies = append(pharmacies, former.Pharmacy)
		}
		for _, change := range p.Changes {
			if change.Event == EventRelease {
				pharmacies = append(pharmacies, change.By.Organisation)
			}
		}
	}
	return prescribers, pharmacies, nil
}
