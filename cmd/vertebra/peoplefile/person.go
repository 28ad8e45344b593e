package peoplefile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"vertebra/api/framework/tabular"
)

// patient is the FHIR Patient built from a table row.
type patient struct {
	ResourceType string       `json:"resourceType"`
	ID           string       `json:"id"`
	Identifier   []identifier `json:"identifier"`
	Meta         *meta        `json:"meta,omitempty"`
	Name         []name       `json:"name"`
	Gender       string       `json:"gender,omitempty"`
	BirthDate    string       `json:"birthDate,omitempty"`
	DeceasedDate string       `json:"deceasedDateTime,omitempty"`
	Deceased     *bool        `json:"deceasedBoolean,omitempty"`
	Address      []address    `json:"address,omitempty"`
	Telecom      []telecom    `json:"telecom,omitempty"`
	Practice     []practice   `json:"generalPractitioner,omitempty"`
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
	family := h.cell(cells, fieldFamily)
	for i, f := range h.fields {
		if f == "" || i >= len(cells) {
			continue
		}
		text, err := tabular.Text(cells[i])
		isName := f == fieldFamily || (f == fieldGiven || f == fieldMiddle) && isGivenName(text, family)
		if err == nil && text != "" && (isName || !tabular.IsPlaceholder(text)) {
			err = p.set(f, text, order, lines)
		}
		if err != nil {
			return nil, &cellError{h.cells[i], err}
		}
	}
	switch {
	case p.ID == "":
		return nil, &cellError{h.nameOf(fieldNumber), tabular.ErrEmpty}
	case p.Name[0].Family == "":
		return nil, &cellError{h.nameOf(fieldFamily), tabular.ErrEmpty}
	case p.Deceased != nil && !*p.Deceased && p.DeceasedDate != "":
		return nil, &cellError{h.nameOf(fieldDead), errAlive}
	}
	if p.DeceasedDate != "" {
		p.Deceased = nil
	}
	// Address lines follow addressFields, regardless of the order of the columns.
	home := address{Use: "home", PostalCode: lines[fieldPostcode]}
	if number := lines[fieldNumberOf]; number != "" && lines[fieldStreet] != "" {
		lines[fieldStreet] = tabular.Code(number) + " " + lines[fieldStreet]
		delete(lines, fieldNumberOf)
	}
	for _, f := range addressFields {
		for line := range strings.Lines(lines[f]) {
			if line = strings.Join(strings.Fields(line), " "); line != "" {
				home.Line = append(home.Line, line)
			}
		}
	}
	if len(home.Line) > 0 || home.PostalCode != "" {
		p.Address = []address{home}
	}
	return &p, nil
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
	case fieldNumber:
		number, err := tabular.NHSNumber(text)
		p.ID, p.Identifier = string(number), []identifier{{nhsNumberSystem, string(number)}}
		return err
	case fieldTitle:
		n.Prefix = []string{oneLine}
	case fieldSuffix:
		n.Suffix = []string{oneLine}
	case fieldFamily:
		n.Family = oneLine
	case fieldGiven:
		n.Given = append(strings.Fields(text), n.Given...)
	case fieldMiddle:
		n.Given = append(n.Given, strings.Fields(text)...)
	case fieldGender:
		p.Gender, err = readSex(text)
	case fieldBirth:
		p.BirthDate, err = tabular.Date(text, order)
	case fieldDeath:
		p.DeceasedDate, err = tabular.Date(text, order)
	case fieldDead:
		p.Deceased = new(bool)
		*p.Deceased, err = readYes(text)
	case fieldPractice:
		text, err = readPractice(text)
		p.Practice = []practice{{"Organization", identifier{odsSystem, text}}}
	case fieldSecurity:
		text, err = readSecurity(text)
		p.Meta = &meta{[]security{{securitySystem, text}}}
	case fieldPostcode:
		lines[f] = tabular.Postcode(text)
	case fieldPhone:
		err = p.addPhone(text, "home")
	case fieldMobile:
		err = p.addPhone(text, "mobile")
	case fieldWork:
		err = p.addPhone(text, "work")
	case fieldEmail:
		p.Telecom = append(p.Telecom, telecom{"email", tabular.Code(text), "home"})
	default:
		lines[f] = text
	}
	return err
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
