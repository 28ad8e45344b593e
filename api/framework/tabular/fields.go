package tabular

import (
	"regexp"
	"strings"
)

// Field is the patient attribute that a column holds. Its value is shown to the user.
type Field string

// The supported fields.
const (
	FieldNumber      Field = "NHS number"
	FieldTitle       Field = "title"
	FieldGiven       Field = "first names"
	FieldMiddle      Field = "middle names"
	FieldFamily      Field = "surname"
	FieldSuffix      Field = "suffix"
	FieldBirth       Field = "date of birth"
	FieldGender      Field = "sex"
	FieldDeath       Field = "date of death"
	FieldDead        Field = "deceased"
	FieldPostcode    Field = "postcode"
	FieldPhone       Field = "home phone"
	FieldMobile      Field = "mobile phone"
	FieldWork        Field = "work phone"
	FieldEmail       Field = "email"
	FieldPractice    Field = "GP practice code"
	FieldSecurity    Field = "confidentiality"
	FieldHouse       Field = "address: house"
	FieldHouseNumber Field = "address: house number"
	FieldStreet      Field = "address: street"
	FieldAddress     Field = "address"
	FieldLine1       Field = "address line 1"
	FieldLine2       Field = "address line 2"
	FieldLine3       Field = "address line 3"
	FieldLine4       Field = "address line 4"
	FieldLine5       Field = "address line 5"
	FieldLocality    Field = "address: locality"
	FieldTown        Field = "address: town"
	FieldCounty      Field = "address: county"
)

// names lists the recognised column names of each field, in lower case and without spaces or punctuation.
var names = map[Field]string{
	FieldNumber: "nhsnumber nhsno nhsnum nhs nhsid nhsnr nhsnumbers nhsnos",
	FieldTitle:  "title prefix salutation nametitle nameprefix",
	FieldGiven: `forename forenames firstname firstnames givenname givennames given first christianname
		christiannames forename1 givenname1 fname personforename persongivenname firstgivenname
		firstforename`,
	FieldMiddle: `middlename middlenames middle middleinitial middleinitials forename2 givenname2
		secondforename otherforename otherforenames othergivennames othergivenname secondgivenname`,
	FieldFamily: "surname surnames familyname lastname family last lname sname personsurname personfamilyname",
	FieldSuffix: "suffix namesuffix",
	FieldBirth: `dob dateofbirth birthdate datebirth bdate born personbirthdate birthday birthdt
		dateofbirthdob`,
	FieldGender: `sex gender administrativegender gendercode sexcode persongendercode persongendercodecurrent
		personstatedgender personstatedgendercode statedgender personphenotypicsex currentgender`,
	FieldDeath: `dateofdeath deathdate dod deceaseddate datedeceased persondeathdate deceaseddatetime
		datedied`,
	FieldDead:     "deceased dead isdeceased deceasedflag",
	FieldPostcode: "postcode postalcode pcode zip zipcode postcodeofusualaddress addresspostcode",
	FieldPhone: `phone telephone tel phonenumber telephonenumber telno phoneno telephoneno phonehome
		telephonehome homephone hometelephone hometel homephonenumber hometelephonenumber landline
		contactnumber contacttelephone telephonenumberhome phonenumberhome telhome hometelno
		hometelephoneno homephoneno`,
	FieldMobile: `mobile mobilephone mobilenumber mobileno mobiletelephone mobilephonenumber
		mobiletelephonenumber phonemobile telephonemobile mob cell cellphone telephonenumbermobile
		phonenumbermobile telmobile mobiletel mobiletelno mobiletelephoneno mobilephoneno`,
	FieldWork: `workphone worktelephone worktel workphonenumber worktelephonenumber phonework telephonework
		telephonenumberwork phonenumberwork telwork worktelno`,
	FieldEmail: `email emailaddress emailaddr homeemail emailaddresshome emailhome contactemail
		contactemailaddress`,
	FieldPractice: `gppracticecode practicecode gppracticeodscode practiceodscode gpodscode
		registeredpracticecode registeredgppracticecode generalpracticecode gmppracticecode
		generalmedicalpracticecode generalmedicalpracticecodepatientregistration primarycareprovider
		primarycareprovidercode primarycarecode gppracticecoderegistered`,
	FieldSecurity:    "confidentiality confidentialitycode",
	FieldHouse:       "housename buildingname flat",
	FieldHouseNumber: "housenumber houseno housenameornumber",
	FieldStreet:      "street streetname streetaddress road thoroughfare",
	FieldAddress:     "address fulladdress homeaddress usualaddress",
	FieldLine1:       "addressline1 address1 addrline1 addr1 add1 line1 addressln1",
	FieldLine2:       "addressline2 address2 addrline2 addr2 add2 line2 addressln2",
	FieldLine3:       "addressline3 address3 addrline3 addr3 add3 line3 addressln3",
	FieldLine4:       "addressline4 address4 addrline4 addr4 add4 line4 addressln4",
	FieldLine5:       "addressline5 address5 addrline5 addr5 add5 line5 addressln5",
	FieldLocality:    "locality village district dependentlocality",
	FieldTown:        "town city posttown towncity townorcity",
	FieldCounty:      "county",
}

// ignoredPrefixes lists prefixes that are ignored in column names, as in "Patient's surname" and "Home postcode".
var ignoredPrefixes = []string{"patients", "patient", "persons", "person", "pat", "pt", "current", "usual", "home"}

// fieldsByName maps each recognised column name, and each field's own name, to the field.
var fieldsByName = func() map[string]Field {
	byName := map[string]Field{}
	for f, list := range names {
		byName[Heading(string(f))] = f
		for _, name := range strings.Fields(list) {
			byName[name] = f
		}
	}
	return byName
}()

// FieldOf returns the field for a column name, or "" if the name is not recognised.
func FieldOf(name string) Field {
	name = Heading(name)
	if f := fieldsByName[name]; f != "" || len(name) > maxNameBytes {
		return f
	}
	for _, prefix := range ignoredPrefixes {
		rest, found := strings.CutPrefix(name, prefix)
		if !found || rest == "sname" { // "Patient's name" is not the surname
			continue
		}
		if f := FieldOf(rest); f != "" {
			return f
		}
	}
	return ""
}

// maxNameBytes bounds the search for prefixes.
const maxNameBytes = 100

var wordBoundary = regexp.MustCompile(`(\p{Ll})(\p{Lu})|\PL+`)

// Words returns the words of a column name in lower case and separated by spaces, as "is dead" for isDead or IS_DEAD.
func Words(name string) string {
	return strings.ToLower(strings.TrimSpace(wordBoundary.ReplaceAllString(name, "$1 $2")))
}
