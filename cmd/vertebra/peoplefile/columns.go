package peoplefile

import (
	"slices"
	"strings"
	"unicode"

	"vertebra/api/framework/tabular"
)

// field is the patient attribute that a column holds. Its value is shown to the user.
type field string

// The supported fields.
const (
	fieldNumber   field = "NHS number"
	fieldTitle    field = "title"
	fieldGiven    field = "first names"
	fieldMiddle   field = "middle names"
	fieldFamily   field = "surname"
	fieldSuffix   field = "suffix"
	fieldBirth    field = "date of birth"
	fieldGender   field = "sex"
	fieldDeath    field = "date of death"
	fieldDead     field = "deceased"
	fieldPostcode field = "postcode"
	fieldPhone    field = "home phone"
	fieldMobile   field = "mobile phone"
	fieldWork     field = "work phone"
	fieldEmail    field = "email"
	fieldPractice field = "GP practice code"
	fieldSecurity field = "confidentiality"
	fieldHouse    field = "address: house"
	fieldNumberOf field = "address: house number"
	fieldStreet   field = "address: street"
	fieldAddress  field = "address"
	fieldLine1    field = "address line 1"
	fieldLine2    field = "address line 2"
	fieldLine3    field = "address line 3"
	fieldLine4    field = "address line 4"
	fieldLine5    field = "address line 5"
	fieldLocality field = "address: locality"
	fieldTown     field = "address: town"
	fieldCounty   field = "address: county"
)

// addressFields lists the parts of an address in output order.
var addressFields = []field{fieldHouse, fieldNumberOf, fieldStreet, fieldAddress, fieldLine1, fieldLine2, fieldLine3, fieldLine4, fieldLine5, fieldLocality, fieldTown, fieldCounty}

// names lists the recognised column names of each field, in lower case and without spaces or punctuation.
var names = map[field]string{
	fieldNumber:   "nhsnumber nhsno nhsnum nhs nhsid nhsnr",
	fieldTitle:    "title prefix salutation nametitle nameprefix",
	fieldGiven:    "forename forenames firstname firstnames givenname givennames given first christianname christiannames forename1 givenname1 fname personforename persongivenname",
	fieldMiddle:   "middlename middlenames middle middleinitial middleinitials forename2 givenname2 secondforename otherforename otherforenames othergivennames",
	fieldFamily:   "surname surnames familyname lastname family last lname sname personsurname personfamilyname",
	fieldSuffix:   "suffix namesuffix",
	fieldBirth:    "dob dateofbirth birthdate datebirth bdate born personbirthdate birthday",
	fieldGender:   "sex gender administrativegender gendercode sexcode persongendercode persongendercodecurrent personstatedgender personstatedgendercode statedgender personphenotypicsex currentgender",
	fieldDeath:    "dateofdeath deathdate dod deceaseddate datedeceased persondeathdate deceaseddatetime datedied",
	fieldDead:     "deceased dead isdeceased deceasedflag",
	fieldPostcode: "postcode postalcode pcode zip zipcode postcodeofusualaddress",
	fieldPhone:    "phone telephone tel phonenumber telephonenumber telno phoneno telephoneno phonehome telephonehome homephone hometelephone hometel homephonenumber hometelephonenumber landline contactnumber contacttelephone",
	fieldMobile:   "mobile mobilephone mobilenumber mobileno mobiletelephone mobilephonenumber mobiletelephonenumber phonemobile telephonemobile mob cell cellphone",
	fieldWork:     "workphone worktelephone worktel workphonenumber worktelephonenumber phonework telephonework",
	fieldEmail:    "email emailaddress emailaddr homeemail",
	fieldPractice: "gppracticecode practicecode gppracticeodscode practiceodscode gpodscode registeredpracticecode registeredgppracticecode generalpracticecode gmppracticecode generalmedicalpracticecode generalmedicalpracticecodepatientregistration",
	fieldSecurity: "confidentiality confidentialitycode",
	fieldHouse:    "housename buildingname flat",
	fieldNumberOf: "housenumber houseno housenameornumber",
	fieldStreet:   "street streetname streetaddress road thoroughfare",
	fieldAddress:  "address fulladdress homeaddress usualaddress",
	fieldLine1:    "addressline1 address1 addrline1 addr1 add1 line1 addressln1",
	fieldLine2:    "addressline2 address2 addrline2 addr2 add2 line2 addressln2",
	fieldLine3:    "addressline3 address3 addrline3 addr3 add3 line3 addressln3",
	fieldLine4:    "addressline4 address4 addrline4 addr4 add4 line4 addressln4",
	fieldLine5:    "addressline5 address5 addrline5 addr5 add5 line5 addressln5",
	fieldLocality: "locality village district dependentlocality",
	fieldTown:     "town city posttown towncity townorcity",
	fieldCounty:   "county",
}

// ignoredPrefixes lists prefixes that are ignored in column names, as in "Patient's surname" and "Home postcode".
var ignoredPrefixes = []string{"patients", "patient", "persons", "person", "pat", "pt", "current", "usual", "home"}

// fieldsByName maps each recognised column name, and each field's own name, to the field.
var fieldsByName = func() map[string]field {
	byName := map[string]field{}
	for f, list := range names {
		byName[tabular.Heading(string(f))] = f
		for _, name := range strings.Fields(list) {
			byName[name] = f
		}
	}
	return byName
}()

// fieldOf returns the field for a column name, or "" if the name is not recognised.
func fieldOf(name string) field {
	name = tabular.Heading(name)
	for {
		if f := fieldsByName[name]; f != "" {
			return f
		}
		beside := slices.IndexFunc(ignoredPrefixes, func(b string) bool { return strings.HasPrefix(name, b) })
		if beside < 0 {
			return ""
		}
		name = name[len(ignoredPrefixes[beside]):]
	}
}

// Column is a table column's name and the field that it is loaded as. As is empty if the column is ignored.
type Column struct{ Name, As string }

// header is the line of a table that names its columns.
type header struct {
	cells  []string
	fields []field
	line   int64
}

// headerOf parses a row as a header, and returns the number of different fields that it names.
func headerOf(r tabular.Row, renamed map[string]string) (h header, named int) {
	h, known := header{cells: r.Cells, line: r.Line, fields: make([]field, len(r.Cells))}, map[field]bool{}
	for i, cell := range r.Cells {
		name, isRenamed := renamed[tabular.Heading(cell)]
		if !isRenamed {
			name = cell
		}
		if h.fields[i] = fieldOf(name); h.fields[i] != "" {
			known[h.fields[i]] = true
		}
	}
	return h, len(known)
}

// laterHeader parses a row below h as the header of a second export, and reports whether it is one. A patient's row may
// have values such as Street that are also column names, but it has a number or a date too.
func (h header) laterHeader(r tabular.Row, renamed map[string]string) (later header, ok bool) {
	if len(r.Cells) == 1 { // the second export may have another separator
		r.Cells = strings.FieldsFunc(r.Cells[0], func(c rune) bool { return separators[c] != "" })
	}
	values := 0
	for _, cell := range r.Cells {
		if _, err := tabular.Date(cell, tabular.DayFirst); err == nil {
			return header{}, false
		}
		if strings.ContainsFunc(cell, unicode.IsLetter) {
			values++
		} else if strings.ContainsFunc(cell, unicode.IsDigit) {
			return header{}, false
		}
	}
	later, named := headerOf(r, renamed)
	return later, named > 1 || named == 1 && values >= len(h.fields)
}

// hasSameFields reports whether two headers have the same fields in the same columns.
func (h header) hasSameFields(other header) bool {
	trim := func(fields []field) []field {
		for len(fields) > 0 && fields[len(fields)-1] == "" {
			fields = fields[:len(fields)-1]
		}
		return fields
	}
	return slices.Equal(trim(h.fields), trim(other.fields))
}
