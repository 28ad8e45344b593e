package index

import "pgregory.net/rapid"

// The fields of the test documents, which describe a simplified patient.
const (
	family Field = iota + 1
	given
	past
	sound
	birth
	postcode
	notes
)

// person is a profile with every kind of term.
func person() *Profile {
	return &Profile{
		Number: 1, Name: "person",
		Composites: []Composite{
			{Number: 1, Parts: []Part{{Field: family}, {Field: birth}}},
			{Number: 2, Parts: []Part{{Field: past}, {Field: birth}}},
			{Number: 3, Parts: []Part{{Field: family, PrefixLen: 2}, {Field: birth}}},
			{Number: 4, Parts: []Part{{Field: sound}, {Field: birth}}},
			{Number: 5, Parts: []Part{{Field: postcode}}},
			{Number: 6, Parts: []Part{{Field: given}, {Field: past}, {Field: birth}}},
			{Number: 7, Parts: []Part{{Field: birth}}, Since: 2},
		},
		Terms: []TermSpec{
			{Field: family, Kind: TermExact}, {Field: family, Kind: TermPrefix}, {Field: given, Kind: TermExact}, {Field: given, Kind: TermPrefix},
			{Field: past, Kind: TermExact, PrefixLen: 2}, {Field: sound, Kind: TermExact}, {Field: birth, Kind: TermDate}, {Field: postcode, Kind: TermPrefix},
			{Field: notes, Kind: TermWords}, {Field: given, Kind: TermWords}, {Field: past, Kind: TermWords, As: given},
		},
	}
}

func named(name, date string) Document {
	return Document(nil).With(family, name).With(birth, date)
}

func dateValue() *rapid.Generator[string] {
	return rapid.OneOf(
		rapid.StringMatching(`19(69|70|71)(0[1-3]|1[12])(0[1-9]|3[01])`),
		rapid.SampledFrom([]string{"1970", "197002", "18491231", "21500101", "99999999", "x", "19700299"}))
}
