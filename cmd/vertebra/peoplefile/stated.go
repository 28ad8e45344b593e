package peoplefile

import (
	"encoding/json"
	"fmt"
	"slices"

	"vertebra/api/framework/tabular"
	"vertebra/api/services/demographics"
)

// statedField is a part of a patient that a table states, with its name in messages.
type statedField struct {
	field demographics.Field
	name  string
}

// stated returns the parts of a stored patient that the table's rows change. Statuses need no mention.
func (h header) stated() (fields []statedField) {
	for _, c := range []struct {
		column field
		states demographics.Field
	}{
		{tabular.FieldTitle, demographics.FieldTitle},
		{tabular.FieldGiven, demographics.FieldFirstName},
		{tabular.FieldMiddle, demographics.FieldMiddleNames},
		{tabular.FieldFamily, demographics.FieldSurname},
		{tabular.FieldSuffix, demographics.FieldSuffix},
		{tabular.FieldBirth, demographics.FieldBirthDate},
		{tabular.FieldGender, demographics.FieldGender},
		{tabular.FieldPhone, demographics.FieldHomePhone},
		{tabular.FieldMobile, demographics.FieldMobilePhone},
		{tabular.FieldWork, demographics.FieldWorkPhone},
		{tabular.FieldEmail, demographics.FieldEmail},
		{tabular.FieldPractice, demographics.FieldPractice},
		{tabular.FieldPostcode, demographics.FieldPostcode},
	} {
		if h.hasAny(c.column) {
			fields = append(fields, statedField{c.states, string(c.column)})
		}
	}
	// The lines of a stored address have no labels, so a table can replace them only from the first.
	switch {
	case h.hasStreet() && h.hasTown():
		fields = append(fields, statedField{demographics.FieldAddress, "address"})
	case h.hasStreet():
		fields = append(fields, statedField{demographics.FieldStreet, "first lines of the address"})
	}
	return fields
}

func (h header) hasAny(fields ...field) bool {
	return slices.ContainsFunc(h.fields, func(f field) bool { return slices.Contains(fields, f) })
}

// hasStreet reports whether the table has the start of an address.
func (h header) hasStreet() bool {
	return h.hasAny(tabular.FieldAddress, tabular.FieldLine1, tabular.FieldStreet)
}

// hasTown reports whether the table has the end of an address. Any earlier line may still be a part of the street.
func (h header) hasTown() bool { return h.hasAny(tabular.FieldTown, tabular.FieldLine5) }

// declareFields makes the table's records name the fields that they state.
func (f *File) declareFields(h header) error {
	var fields []demographics.Field
	for _, s := range h.stated() {
		fields = append(fields, s.field)
		f.Stated = append(f.Stated, s.name)
	}
	for _, status := range []field{tabular.FieldDeath, tabular.FieldDead, tabular.FieldSecurity} {
		if h.hasAny(status) {
			f.Stated = append(f.Stated, string(status))
		}
	}
	list, err := json.Marshal(fields)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	start, end := []byte(`{"resource":`), fmt.Appendf(nil, `,"pds":{"fields":%s}}`, list)
	f.Prepare = func(patient []byte) ([]byte, error) { return slices.Concat(start, patient, end), nil }
	return nil
}
