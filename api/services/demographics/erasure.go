package demographics

import (
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Erase replaces the transaction's Patient, which need not exist, with an invalidated one that has only its NHS number.
// It keeps the number from being allocated again. It emits no event.
func (BackOffice) Erase(tx *txn.Tx) error {
	n := fhir.Number(tx.Subject())
	version := tx.Version(people.Key(n)) + 1
	security := fhir.Object("system", "http://terminology.hl7.org/CodeSystem/v3-Confidentiality", "code", "V")
	body := fhir.Object("resourceType", "Patient", "id", string(n),
		"identifier", fhir.Array(newIdentifier(people.NumberSystem, string(n))),
		"meta", fhir.Object("versionId", strconv.FormatUint(version, 10), "security", fhir.Array(security)))
	writes, err := PersonWrites(Person{
		Number: n, Version: version, Body: body.JSON(), Status: people.Status{State: people.Invalidated},
	})
	tx.BlindWrite(writes...)
	return err
}

// erasedNumber replaces the NHS number in the claims of an erased person.
const erasedNumber fhir.Number = "----------"

// claimTrace removes an erased person's number from the claims with which they were created. The reservation stays, so
// that a retry does not create them again. The claim of an older node goes, because its subject is a hash of their
// name.
func claimTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		c, err := claims.Value(rec)
		switch {
		case err != nil || !erased(string(c.Number)):
		case rec.Key.Rest == "":
			tx.Delete(rec.Key)
		default:
			claims.Put(tx, rec.Key, Claim{Number: erasedNumber, Request: c.Request})
		}
		return err
	}
	return service.Trace{Table: record.Claims, Erase: erase}
}
