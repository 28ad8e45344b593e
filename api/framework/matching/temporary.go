package matching

import (
	"context"
	"errors"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// A hospital registers an unidentified patient under a temporary identity, and uses the same names and estimated birth
// dates again for the next one. A temporary identity is therefore no evidence about anyone, unless it comes with one of
// the patient's NHS numbers.

// IsUnidentified reports whether the details have names, but only placeholders.
func (d Details) IsUnidentified() bool {
	return (d.HasPhoneticName() || slices.ContainsFunc(d.Names, Name.hasPlaceholder)) && len(d.names()) == 0
}

// HasPhoneticName reports whether the name is two words of the phonetic alphabet, as hospitals give to unidentified
// patients. Sierra Lima can be a real name, so the birth date must be 1 January, and there must be no real postcode.
func (d Details) HasPhoneticName() bool {
	if len(d.Names) == 0 || !isNewYear(d.Birth) || knownPostcode(d.Postcode) != "" {
		return false
	}
	name := d.Names[0]
	return isPhoneticWord(name.Family) && isPhoneticWord(name.Given+name.Further)
}

// hasEstimatedBirth reports whether the birth date stands for the estimated age of a patient whose name is not known.
func (d Details) hasEstimatedBirth() bool {
	return d.HasPhoneticName() || isNewYear(d.Birth) && slices.ContainsFunc(d.Names, Name.hasPlaceholder)
}

// withoutTemporary removes estimated birth dates, which are former dates on 1 January, and returns them separately. If
// there are any, it also removes former first names from the phonetic alphabet, unless d has a phonetic family name.
func (i Identity) withoutTemporary(d, current Details) (_ Identity, estimates []string) {
	births := i.Births
	i.Births = nil
	for _, birth := range births {
		if isNewYear(birth) && birth != current.Birth {
			estimates = append(estimates, birth)
		} else {
			i.Births = append(i.Births, birth)
		}
	}
	if estimates == nil || slices.ContainsFunc(d.Names, func(n Name) bool { return isPhoneticWord(n.Family) }) {
		return i, estimates
	}
	i.Givens = slices.DeleteFunc(slices.Clone(i.Givens), func(given string) bool {
		isCurrent := func(n Name) bool { return compact(n.Given) == compact(given) }
		return isPhoneticWord(given) && !slices.ContainsFunc(current.Names, isCurrent)
	})
	return i, estimates
}

func isNewYear(birth string) bool { return strings.HasSuffix(birth, "-01-01") }

// isPhoneticWord holds the phonetic alphabet. Data quality stores what it finds, so a change needs a backfill.
func isPhoneticWord(name string) bool {
	switch compact(name) {
	case "alfa", "alpha", "bravo", "charlie", "delta", "echo", "foxtrot", "golf", "hotel", "india", "juliet", "juliett",
		"kilo", "lima", "mike", "november", "oscar", "papa", "quebec", "romeo", "sierra", "tango", "uniform", "victor",
		"whiskey", "whisky", "xray", "yankee", "zulu":
		return true
	}
	return false
}

// hasOnlyPhoneticName reports whether the person has never had another identity than a name of the phonetic alphabet.
// A restricted person's postcode is not compared, so that name may be real.
func (i Identity) hasOnlyPhoneticName() bool {
	if !isNewYear(i.Birth) || i.Restricted || len(i.Families) != 1 || len(i.Givens) != 1 {
		return false
	}
	isReal := func(postcode string) bool { return knownPostcode(postcode) != "" }
	return isPhoneticWord(i.Families[0]) && isPhoneticWord(i.Givens[0]) && !slices.ContainsFunc(i.Postcodes, isReal)
}

// isTemporary reports whether a merged record was a temporary identity of its survivor: it has no real postcode, and
// shares neither a name nor the birth date. A record with a real postcode may be an alias.
func isTemporary(merged, survivor Details) bool {
	if knownPostcode(merged.Postcode) != "" {
		return false
	}
	if merged.IsUnidentified() { // its estimated birth date may be right by chance
		return !survivor.IsUnidentified()
	}
	c := Compare(merged, survivor.identity())
	return c.birth != equal && !c.family.agrees() && !c.anyGiven.agrees()
}

// eachRecord visits the Patient under each number of a patient, starting with the surviving number n.
func eachRecord(ctx context.Context, look people.ViewFunc, n fhir.Number,
	visit func(r record.Reader, patient record.Record, temporary bool) error) error {
	var survivor Details
	err := look.Each(ctx, n, func(r record.Reader, of people.Holder) error {
		patient, found, err := r.Get(people.Key(of.Number))
		if err != nil {
			return err
		}
		if !found {
			return nil
		}
		own := StoredDetails(people.DemographicsOf(patient.Body))
		if of.Number == n {
			survivor = own
			return visit(r, patient, false)
		}
		return visit(r, patient, isTemporary(own, survivor))
	})
	if errors.Is(err, people.ErrCircle) { // too many merged numbers must not fail a search
		return nil
	}
	return err
}

// FoundOnlyAsTemporary reports whether a search has found the patient with the surviving number n only through a
// temporary identity. A hit does not say which of the patient's records it came from, so matches must repeat the
// search's test on one of them.
func FoundOnlyAsTemporary(ctx context.Context, look people.ViewFunc, n fhir.Number,
	matches func(record.Reader, record.Record) (bool, error)) (bool, error) {
	var asTemporary, asOther bool
	err := eachRecord(ctx, look, n, func(r record.Reader, patient record.Record, temporary bool) error {
		found, err := matches(r, patient)
		asTemporary = asTemporary || found && temporary
		asOther = asOther || found && !temporary
		return err
	})
	return asTemporary && !asOther, err
}

// isTemporaryHit reports whether the probes have found a candidate only through a temporary identity.
func (m Matcher) isTemporaryHit(ctx context.Context, look people.ViewFunc, c Candidate, probes []Probe) (bool, error) {
	// Probes have no placeholders, and any other temporary identity has another birth date than its survivor.
	if c.Demographics.Birth == probes[0].Birth {
		return false, nil
	}
	return FoundOnlyAsTemporary(ctx, look, c.Number, func(r record.Reader, patient record.Record) (bool, error) {
		for _, p := range probes {
			fit, err := m.Index.Compare(r, patient, p)
			if err != nil {
				return false, err
			}
			if fit.Score > 0 {
				return true, nil
			}
		}
		return false, nil
	})
}

// confirmsTemporary reports whether the details are those of a temporary identity of the patient who has their NHS
// number, which must be the surviving one.
func confirmsTemporary(ctx context.Context, look people.ViewFunc, d Details) (confirms bool, err error) {
	err = eachRecord(ctx, look, d.Number, func(_ record.Reader, patient record.Record, temporary bool) error {
		if temporary {
			own := StoredDetails(people.DemographicsOf(patient.Body))
			confirms = confirms || Compare(d, own.identity()).confirmsNumber()
		}
		return nil
	})
	return confirms, err
}
