package peoplefile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/framework/people"
	"vertebra/api/framework/tabular"
	"vertebra/api/framework/textlines"
)

// patient is the FHIR Patient built from a table row.
type patient struct {
	ResourceType string            `json:"resourceType"`
	ID           string            `json:"id"`
	Identifier   []json.RawMessage `json:"identifier"`
	Meta         *meta             `json:"meta,omitempty"`
	Name         []name            `json:"name"`
	Gender       string            `json:"gender,omitempty"`
	BirthDate    string            `json:"birthDate,omitempty"`
	DeceasedDate string            `json:"deceasedDateTime,omitempty"`
	Deceased     *bool             `json:"deceasedBoolean,omitempty"`
	Address      []address         `json:"address,omitempty"`
	Telecom      []telecom         `json:"telecom,omitempty"`
	Practice     []practice        `json:"generalPractitioner,omitempty"`
}

type identifier struct {
	System string `json:"system"`
	Value  string `json:"value"`
}

type meta struct {
	Security []security `json:"security"`
}

type security struct {
	System string `json:"system"`
	Code   string `json:"code"`
}

type name struct {
	Use    string   `json:"use"`
	Family string   `json:"family"`
	Given  []string `json:"given,omitempty"`
	Prefix []string `json:"prefix,omitempty"`
	Suffix []string `json:"suffix,omitempty"`
}

type address struct {
	Use        string   `json:"use"`
	Line       []string `json:"line,omitempty"`
	PostalCode string   `json:"postalCode,omitempty"`
}

type telecom struct {
	System string `json:"system"`
	Value  string `json:"value"`
	Use    string `json:"use"`
}

type practice struct {
	Type       string     `json:"type"`
	Identifier identifier `json:"identifier"`
}

const (
	odsSystem      = "https://fhir.nhs.uk/Id/ods-organization-code"
	securitySystem = "http://terminology.hl7.org/CodeSystem/v3-Confidentiality"
)

// cellError is an error in one column of a row.
type cellError struct {
	column string
	err    error
}

// Error implements error. It uses the table's own name for the column.
func (e *cellError) Error() string {
	return strings.Join(strings.Fields(e.column), " ") + " " + e.err.Error()
}

// patient converts a row to a Patient.
func (h header) patient(cells []string, order tabular.DateOrder) (*patient, error) {
	p := patient{ResourceType: "Patient", Name: []name{{Use: "usual"}}}
	lines := map[field]string{}
	family := h.cell(cells, tabular.FieldFamily)
	for i, f := range h.fields {
		if f == "" || i >= len(cells) {
			continue
		}
		text, err := tabular.Text(cells[i])
		if textlines.IsEncodedTwice(cells[i]) {
			err = errTwice
		}
		if f == tabular.FieldDead && isFormalDeath(h.cells[i], text) {
			text = "yes"
		}
		isName := f == tabular.FieldFamily || (f == tabular.FieldGiven || f == tabular.FieldMiddle) && isGivenName(text, family)
		if err == nil && text != "" && (isName || !tabular.IsPlaceholder(text)) {
			err = p.set(f, text, order, lines)
		}
		if err != nil {
			return nil, &cellError{h.cells[i], err}
		}
	}
	switch {
	case p.ID == "":
		return nil, &cellError{h.nameOf(tabular.FieldNumber), tabular.ErrEmpty}
	case p.Name[0].Family == "":
		return nil, &cellError{h.nameOf(tabular.FieldFamily), tabular.ErrEmpty}
	case p.Deceased != nil && !*p.Deceased && p.DeceasedDate != "":
		return nil, &cellError{h.nameOf(tabular.FieldDead), errAlive}
	}
	if p.DeceasedDate != "" {
		p.Deceased = nil
	}
	p.Address = homeAddress(lines)
	return &p, nil
}

// homeAddress joins the parts of an address in the order of addressFields. If the row has no postcode, it takes the last
// one that ends a line.
func homeAddress(lines map[field]string) []address {
	home := address{Use: "home", PostalCode: lines[tabular.FieldPostcode]}
	if number := lines[tabular.FieldHouseNumber]; number != "" && lines[tabular.FieldStreet] != "" {
		lines[tabular.FieldStreet] = tabular.Code(number) + " " + lines[tabular.FieldStreet]
		delete(lines, tabular.FieldHouseNumber)
	}
	for _, f := range addressFields {
		for line := range strings.Lines(lines[f]) {
			if line = strings.Join(strings.Fields(line), " "); line != "" {
				home.Line = append(home.Line, line)
			}
		}
	}
	for i := len(home.Line) - 1; i >= 0 && home.PostalCode == ""; i-- {
		home.Line[i], home.PostalCode = tabular.CutPostcode(home.Line[i])
		if home.Line[i] == "" {
			home.Line = slices.Delete(home.Line, i, i+1)
		}
	}
	if len(home.Line) == 0 && home.PostalCode == "" {
		return nil
	}
	return []address{home}
}

// encode returns the patient as one line of JSON.
func (p *patient) encode() ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(p); err != nil {
		return nil, fmt.Errorf("encode: %w", err)
	}
	return text.Bytes(), nil
}

// set parses a non-empty cell into p, or into lines if it is part of the address.
func (p *patient) set(f field, text string, order tabular.DateOrder, lines map[field]string) (err error) {
	n, oneLine := &p.Name[0], strings.Join(strings.Fields(text), " ")
	switch f {
	case tabular.FieldNumber:
		number, err := tabular.NHSNumber(text)
		p.ID, p.Identifier = string(number), []json.RawMessage{people.VerifiedIdentifier(number).JSON()}
		return err
	case tabular.FieldTitle:
		n.Prefix = []string{oneLine}
	case tabular.FieldSuffix:
		n.Suffix = []string{oneLine}
	case tabular.FieldFamily:
		n.Family = oneLine
	case tabular.FieldGiven:
		n.Given = append(strings.Fields(text), n.Given...)
	case tabular.FieldMiddle:
		n.Given = append(n.Given, strings.Fields(text)...)
	case tabular.FieldGender:
		p.Gender, err = readSex(text)
	case tabular.FieldBirth:
		p.BirthDate, err = tabular.Date(text, order)
	case tabular.FieldDeath:
		p.DeceasedDate, err = tabular.Date(text, order)
	case tabular.FieldDead:
		p.Deceased = new(bool)
		*p.Deceased, err = readDead(text)
	case tabular.FieldPractice:
		text, err = readPractice(text)
		p.Practice = []practice{{"Organization", identifier{odsSystem, text}}}
	case tabular.FieldSecurity:
		text, err = readSecurity(text)
		p.restrict(text)
	case tabular.FieldPostcode:
		lines[f] = tabular.Postcode(text)
	case tabular.FieldPhone:
		err = p.addPhone(text, "home")
	case tabular.FieldMobile:
		err = p.addPhone(text, "mobile")
	case tabular.FieldWork:
		err = p.addPhone(text, "work")
	case tabular.FieldEmail:
		p.Telecom = append(p.Telecom, telecom{"email", tabular.Code(text), "home"})
	default:
		lines[f] = text
	}
	return err
}

// restrict sets the confidentiality to a result of readSecurity, unless another column has set a stricter one.
func (p *patient) restrict(code string) {
	const ascending = "URV"
	if code == "" {
		return
	}
	if p.Meta == nil || strings.Index(ascending, code) > strings.Index(ascending, p.Meta.Security[0].Code) {
		p.Meta = &meta{[]security{{securitySystem, code}}}
	}
}

func (p *patient) addPhone(text, use string) error {
	number, err := tabular.Phone(text)
	p.Telecom = append(p.Telecom, telecom{"phone", number, use})
	return err
}

func (h header) nameOf(f field) string {
	for i := range h.fields {
		if h.fields[i] == f {
			return h.cells[i]
		}
	}
	return string(f)
}
