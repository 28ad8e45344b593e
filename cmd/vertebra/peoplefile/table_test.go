package peoplefile

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"vertebra/api/framework/tabular"
)

const (
	tableOfTwo = "NHS Number,Title,Forename,Surname,DOB,Sex,Address Line 1,Postcode,Phone\n" +
		"9990000018,Mrs,Wilhelmina,Fernsby,1980-05-06,F,7 Quarry Bank,ZE9 9ZZ,07700900123\n" +
		"9990000026,Mr,Zoë,Müller,1975-04-23,M,\"1, High Street\",ZE1 1AA,01632960001\n"
	verified = `"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NHSNumberVerificationStatus",` +
		`"valueCodeableConcept":{"coding":[{"system":"https://fhir.hl7.org.uk/CodeSystem/UKCore-NHSNumberVerificationStatus",` +
		`"version":"1.0.0","code":"01","display":"Number present and verified"}]}}]`
	wilhelmina = `{"resourceType":"Patient","id":"9990000018","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000018",` +
		verified + `}],` +
		`"name":[{"use":"usual","family":"Fernsby","given":["Wilhelmina"],"prefix":["Mrs"]}],"gender":"female","birthDate":"1980-05-06",` +
		`"address":[{"use":"home","line":["7 Quarry Bank"],"postalCode":"ZE9 9ZZ"}],"telecom":[{"system":"phone","value":"07700900123","use":"home"}]}`
	zoe = `{"resourceType":"Patient","id":"9990000026","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000026",` +
		verified + `}],` +
		`"name":[{"use":"usual","family":"Müller","given":["Zoë"],"prefix":["Mr"]}],"gender":"male","birthDate":"1975-04-23",` +
		`"address":[{"use":"home","line":["1, High Street"],"postalCode":"ZE1 1AA"}],"telecom":[{"system":"phone","value":"01632960001","use":"home"}]}`
)

// Common variations in the format of a table yield the same patients.
func TestFormsOfTables(t *testing.T) {
	all := func(old, written string) string { return strings.ReplaceAll(tableOfTwo, old, written) }
	semicolons := strings.ReplaceAll(all("1, High", "1# High"), ",", ";")
	for name, input := range map[string]string{
		"as it is": tableOfTwo, "compressed": gzipped(t, tableOfTwo), "a mark": "\ufeff" + tableOfTwo,
		"Windows": all("\n", "\r\n"), "an old Mac": all("\n", "\r"), "no last line end": strings.TrimSuffix(tableOfTwo, "\n"),
		"semicolons": strings.ReplaceAll(semicolons, "#", ","), "tabs": strings.ReplaceAll(strings.ReplaceAll(semicolons, ";", "\t"), "#", ","),
		"sep=":             "sep=;\n" + strings.ReplaceAll(semicolons, "#", ","),
		"spaces":           strings.ReplaceAll(all(",", ", "), "1,  High", "1, High"),
		"a title above":    "Patients of the surgery\n\n,,,,,,,,\n" + tableOfTwo,
		"group names":      "Person,,,,,,Where,,\n" + tableOfTwo,
		"a total below":    tableOfTwo + ",,,,,,,,\nTotal: 2,,,,,,,,\n",
		"joined files":     strings.Replace(tableOfTwo, "9990000026", strings.SplitN(tableOfTwo, "\n", 2)[0]+"\n9990000026", 1),
		"other names":      strings.Replace(tableOfTwo, "NHS Number,Title,Forename,Surname,DOB,Sex,Address Line 1,Postcode,Phone", "nhs_no,SALUTATION,First name(s),Last Name,Date of Birth,gender,address1,Post Code,Tel. no.", 1),
		"a mark for text":  all("9990000018", "'9990000018"),
		"a formula":        all("9990000018", `="9990000018"`),
		"numbers in 3 3 4": all("9990000018", "999 000 0018"),
		"whole exponent":   all("9990000018", "9.990000018E+09"),
		"day first":        strings.ReplaceAll(all("1980-05-06", "06/05/1980"), "1975-04-23", "23/04/1975"),
		"month first":      strings.ReplaceAll(all("1980-05-06", "5/6/1980"), "1975-04-23", "4/23/1975"),
		"named months":     strings.ReplaceAll(all("1980-05-06", "06-May-1980"), "1975-04-23", "23 April 1975 00:00"),
		"serial numbers":   strings.ReplaceAll(all("1980-05-06", "29347"), "1975-04-23", "27507"),
		"codes of sex":     strings.ReplaceAll(all(",F,", ",2,"), ",M,", ",1,"),
		"a lost zero":      all("07700900123", "7700900123"),
		"another postcode": all("ZE9 9ZZ", "ze99zz"),
		"an empty column":  strings.ReplaceAll(strings.ReplaceAll(all(",Sex", ",,Sex"), ",F,", ",,F,"), ",M,", ",,M,"),
	} {
		texts, faults, _, err := records(t, input, Options{})
		if err != nil || len(faults) > 0 || len(texts) != 2 {
			t.Errorf("%s: %d people, %q, %v", name, len(texts), faults, err)
			continue
		}
		if strings.TrimSpace(texts[0]) != wilhelmina || strings.TrimSpace(texts[1]) != zoe {
			t.Errorf("%s: %s", name, texts)
		}
	}
}

// Address lines and contact details are mapped correctly in any column order.
func TestColumns(t *testing.T) {
	const table = "Postcode;Town;House number;Street;Email;Mobile;Work phone;GP practice code;Date of death;Confidentiality;Middle names;Patient's surname;First name;DOB;NHS no;Ward\n" +
		"ze11aa;Leeds;7;High Street;a@example.org;7700900123;;a81001;2020-01-02;r;Rose Ann;O'Hara;Jo;1930-01-01;9990000018;4\n"
	const want = `{"resourceType":"Patient","id":"9990000018","identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9990000018",` +
		verified + `}],` +
		`"meta":{"security":[{"system":"http://terminology.hl7.org/CodeSystem/v3-Confidentiality","code":"R"}]},` +
		`"name":[{"use":"usual","family":"O'Hara","given":["Jo","Rose","Ann"]}],"birthDate":"1930-01-01","deceasedDateTime":"2020-01-02",` +
		`"address":[{"use":"home","line":["7 High Street","Leeds"],"postalCode":"ZE1 1AA"}],` +
		`"telecom":[{"system":"email","value":"a@example.org","use":"home"},{"system":"phone","value":"07700900123","use":"mobile"}],` +
		`"generalPractitioner":[{"type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"A81001"}}]}`
	texts, faults, f, err := records(t, table, Options{})
	if err != nil || len(faults) > 0 || len(texts) != 1 || strings.TrimSpace(texts[0]) != want {
		t.Errorf("%s\nwant\n%s\n%q, %v", texts, want, faults, err)
	}
	if notes := fmt.Sprint(f.Notes()); !strings.Contains(notes, `"Ward"`) || strings.Contains(notes, "Town") {
		t.Errorf("notes: %s", notes)
	}
}

// An error in a row names the column, omits the value, and affects no other row.
func TestDamagedRows(t *testing.T) {
	const head, good = "NHS Number,Surname,First name,DOB,Sex,Address,Phone\n", "9990000018,Fernsby,Jo,1980-05-06,F,x,\n"
	for row, text := range map[string]string{
		"9.99E+09,Secret,Jo,1980-05-06,F,x,":               "NHS Number was rounded by a spreadsheet",
		"9990000019,Secret,Jo,1980-05-06,F,x,":             "NHS Number is not a valid NHS number",
		",Secret,Jo,1980-05-06,F,x,":                       "NHS Number is empty",
		"9990000026,,Jo,1980-05-06,F,x,":                   "Surname is empty",
		"9990000026,Secret,Jo,06/05/80,F,x,":               "DOB has a year of two digits",
		"9990000026,Secret,Jo,06-May-80,F,x,":              "DOB has a year of two digits",
		"9990000026,Secret,Jo,31/02/1980,F,x,":             "DOB is not a date",
		"9990000026,Secret,Jo,1980,F,x,":                   "DOB is a year alone",
		"9990000026,Secret,Jo,1980-05-05T23:00:00Z,F,x,":   "DOB has a time and a time zone",
		"9990000026,Secret,Jo,1980-05-06,3,x,":             "Sex is not male",
		"9990000026,Secret,Jo,#N/A,F,x,":                   "DOB has a spreadsheet's error",
		"9990000026,Secret,Jo,1980-05-06,F,x,4.47701E+11":  "Phone was rounded",
		"9990000026,Secret,Jo,1980-05-06,F,1, High St,123": "more cells than the header",
		"9990000026,Secret,Jo,1980-05-06,F,\"1 High St,":   "a quotation mark is missing",
		"9990000026,\"Secret\"x,Jo,1980-05-06,F,y,":        "a quotation mark is missing",
		"9990000026,\x1b[1mSecret,Jo,1980-05-06,F,y,":      "Surname contains a control character",
	} {
		texts, faults, _, err := records(t, head+good+row+"\n"+good+good, Options{})
		if err != nil || len(texts) != 3 || len(faults) != 1 || !strings.HasPrefix(faults[0], "3: ") || !strings.Contains(faults[0], text) || strings.Contains(faults[0], "Secret") {
			t.Errorf("%s: %d people, %q, %v; want %q", row, len(texts), faults, err, text)
		}
	}
	for row, family := range map[string]string{
		"9990000026,Null,Jo,1980-05-06,F,x,NULL":                        "Null",
		"9990000026,'t Hooft,Jo,1980-05-06,F,5\" Mill,":                 "'t Hooft",
		"9990000026,A,Jo,1980-05-06,F,\"The \"Old\" Mill\",":            "A",
		"9990000026,A,Jo,1980-05-06,F,\"The Old Mill\n7 High Street\",": "A",
		"9990000026,A,Jo": "A",
	} {
		texts, faults, _, err := records(t, head+row+"\n"+good, Options{})
		if err != nil || len(faults) > 0 || len(texts) != 2 || !strings.Contains(texts[0], `"family":"`+family+`"`) {
			t.Errorf("%s: %s, %q, %v", row, texts, faults, err)
		}
	}
}

// A table that is ambiguous, or would erase required fields, is rejected with advice before any row is loaded.
func TestTablesThatAreRefused(t *testing.T) {
	const head = "NHS no,Surname,DOB\n"
	for input, text := range map[string]string{
		head + "9990000018,A,3/4/1975\n":                               "--dates dmy",
		head + "9990000018,A,13/4/1975\n9990000026,B,4/13/1975\n":      "lines 2 and 3",
		"Surname,DOB\nA,1975-04-03\n":                                  "without a column for the NHS number",
		"NHS no,DOB\n9990000018,1975-04-03\n":                          "without a column for the surname",
		"NHS no,Surname,Last name,DOB\n9990000018,A,B,1975-04-03\n":    "two columns for the surname",
		"9990000018,Secret,1975-04-03\n9990000026,Secret,1975-04-03\n": "without a recognised header",
		"Dear Sir or Madam\nplease find attached\n":                    "neither JSON nor a table",
		head: "without people",
	} {
		_, _, _, err := records(t, input, Options{})
		var kind *KindError
		if !errors.As(err, &kind) || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "Secret") {
			t.Errorf("%q: %v, want %q", input, err, text)
		}
	}
	for order, born := range map[tabular.DateOrder]string{tabular.DayFirst: "1975-04-03", tabular.MonthFirst: "1975-03-04"} {
		texts, _, _, err := records(t, head+"9990000018,A,3/4/1975\n", Options{Dates: order})
		if err != nil || len(texts) != 1 || !strings.Contains(texts[0], born) {
			t.Errorf("%s: %s, %v", order, texts, err)
		}
	}
	texts, _, _, err := records(t, "Pat ID,Surname,Maiden,DOB\n9990000018,A,B,1975-04-03\n", Options{Columns: []string{"pat id=NHS number", "Surname=", "Maiden=surname"}})
	if err != nil || len(texts) != 1 || !strings.Contains(texts[0], `"family":"B"`) {
		t.Errorf("renamed: %s, %v", texts, err)
	}
	if _, _, _, err := records(t, head, Options{Columns: []string{"DOB=nonsense"}}); err == nil || !strings.Contains(err.Error(), "--column") {
		t.Errorf("an unknown name: %v", err)
	}
	if texts, _, _, err := records(t, "NHS no,Surname,DOB\n9990000018,M\xfcller,1975-04-03\n", Options{Encoding: "windows-1252"}); err != nil || len(texts) != 1 || !strings.Contains(texts[0], "Müller") {
		t.Errorf("windows-1252: %s, %v", texts, err)
	}
}
