package care

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"strconv"

	"vertebra/bench/call"
	"vertebra/bench/people"
)

const vaccinationsPath = "/immunisation-fhir-api/FHIR/R4/Immunization"

// Vaccination is one dose of a person.
type Vaccination struct {
	Number string
	// Born is the birth date of the number's owner. It may be empty if the owner is called Ada.
	Born string
	// Identifier is the supplier's unique id for the dose.
	Identifier string
	// Nth gives the vaccine and the day.
	Nth int
	// Lot defaults to the result of LotOf.
	Lot string
}

// LargeDose is the index of the dose whose lots are ten times the usual size.
const LargeDose = 9

// LotOf returns the lot of a patient's nth dose. A usual lot covers one patient in 500.
func LotOf(number string, nth int) string {
	lots := uint32(500)
	if nth == LargeDose {
		lots /= 10
	}
	return "L" + strconv.Itoa(nth) + "X" + strconv.Itoa(int(crc32.ChecksumIEEE([]byte(number))%lots))
}

// VaccinationsEach is the number of vaccinations loaded per patient.
const VaccinationsEach = 10

// AppendVaccinations appends the lines that load the first doses of a person.
func AppendVaccinations(dst []byte, p people.Person, doses int) []byte {
	for nth := 0; nth < doses && p.Live; nth++ {
		dst = append(Vaccination{Number: string(p.Number), Born: p.BirthDate, Identifier: fmt.Sprint(p.Number, "-", nth), Nth: nth}.append(dst, "", 1), '\n')
	}
	return dst
}

// append appends the Immunization. Only the NHS number and the birth date of the contained Patient vary, which is enough
// for the service to match it with the record.
func (v Vaccination) append(dst []byte, id string, dose int) []byte {
	vaccines := [...]struct{ procedure, disease, product string }{{"822851000000102", "6142004", "34680411000001107"}, {"1324681000000101", "840539006", "39114911000001105"}}
	vaccine, day := vaccines[v.Nth%len(vaccines)], fmt.Sprintf("%d-10-%02d", 2025-v.Nth/2%20, 1+v.Nth%28)
	if id != "" {
		id = fmt.Sprintf(`"id":%q,`, id)
	}
	return fmt.Appendf(dst, `{"resourceType":"Immunization",%s"contained":[{"resourceType":"Patient","id":"pat","identifier":[{"system":%q,"value":%q}],`+
		`"name":[{"family":"Bench","given":["Ada"]}],"gender":"unknown","birthDate":"`+cmp.Or(v.Born, "1980-01-01")+`","address":[{"postalCode":"LS1 4AP"}]}],`+
		`"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-VaccinationProcedure","valueCodeableConcept":{"coding":[{"system":"http://snomed.info/sct","code":%q}]}}],`+
		`"identifier":[{"system":"https://bench.example/vaccinations","value":%q}],"status":"completed",`+
		`"vaccineCode":{"coding":[{"system":"http://snomed.info/sct","code":%[12]q}]},"patient":{"reference":"#pat"},`+
		`"occurrenceDateTime":"%[6]sT10:20:00+00:00","recorded":%[6]q,"primarySource":true,"lotNumber":%[7]q,"location":{"identifier":{"system":%[8]q,"value":%[9]q}},`+
		`"performer":[{"actor":{"type":"Organization","identifier":{"system":%[8]q,"value":%[9]q}}}],`+
		`"protocolApplied":[{"targetDisease":[{"coding":[{"system":"http://snomed.info/sct","code":%[10]q}]}],"doseNumberPositiveInt":%[11]d}]}`,
		id, numberSystem, v.Number, vaccine.procedure, v.Identifier, day, cmp.Or(v.Lot, LotOf(v.Number, v.Nth)), odsSystem, Organisation, vaccine.disease, dose, vaccine.product)
}

func vaccinator(method, path, format string, arguments ...any) call.Request {
	return request("vaccinator", "urn:nhsd:apim:app:level3:immunisation-fhir-api imms:*.CRUDS", method, vaccinationsPath+path, format, arguments...)
}

// Record returns the request that creates the record. The response's Location ends with its id.
func (v Vaccination) Record() call.Request {
	return vaccinator(http.MethodPost, "", "%s", v.append(nil, "", 1))
}

// Correct returns the request that changes the dose number in version 1 of a record.
func (v Vaccination) Correct(id string) call.Request {
	r := vaccinator(http.MethodPut, "/"+id, "%s", v.append(nil, id, 2))
	r.Header.Set("E-Tag", "1")
	return r
}

// ReadVaccination reads one record.
func ReadVaccination(id string) call.Request { return vaccinator(http.MethodGet, "/"+id, "") }

// DeleteVaccination deletes one record.
func DeleteVaccination(id string) call.Request { return vaccinator(http.MethodDelete, "/"+id, "") }

// Vaccinations returns a search for all of a patient's vaccinations.
func Vaccinations(number string) call.Request {
	return vaccinator(http.MethodGet, "?"+url.Values{"patient.identifier": {numberSystem + "|" + number}, "-immunization.target": {"FLU,COVID"}}.Encode(), "")
}

// Recall asks for a page of the people who were given a lot.
func Recall(lot string, limit int, after string) call.Request {
	return request("recaller", "recall:read", http.MethodGet, "/recall/v1?"+url.Values{"lot": {lot}, "limit": {strconv.Itoa(limit)}, "after": {after}}.Encode(), "")
}
