package message

import (
	"bytes"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// Original is a stored order.
type Original struct {
	// Signed is the order as it was sent, and Disclosed as the caller may see it.
	Signed, Disclosed []byte
	Arrived           time.Time
	// Accepted reports that its signature passed when it arrived.
	Accepted bool
}

// Originals returns the stored order with an ID, or the zero value if there is none.
type Originals func(prescriptions.ID) (Original, error)

// Verification returns the response to $verify-signature, with a result for each order in the body.
//
// A released copy differs from the signed order, because it has item statuses and may be redacted. If it otherwise
// matches the stored order, that one is verified instead.
func (s Signatures) Verification(body []byte, originals Originals) ([]byte, error) {
	root, err := parse(body)
	if err != nil {
		return nil, err
	}
	if kind(root) != "Bundle" {
		return nil, wrongType("Bundle")
	}
	orders := []*fhir.Value{root}
	if t := root.Get("type").Str(); t == "searchset" || t == "collection" {
		if orders = (&Bundle{root: root}).resources("Bundle"); len(orders) == 0 {
			return nil, missingField("Bundle", "entry")
		}
	}
	var results []*fhir.Value
	for i, order := range orders {
		result, err := s.verification(order, originals)
		if err != nil {
			return nil, err
		}
		results = append(results, fhir.Object("name", nonEmpty(strconv.Itoa(i)), "part", list(
			fhir.Object("name", "messageIdentifier", "valueIdentifier", order.Get("identifier")),
			fhir.Object("name", "result", "resource", result))))
	}
	return fhir.Object("resourceType", "Parameters", "parameter", list(results...)).JSON(), nil
}

// verification returns the OperationOutcome for one order.
func (s Signatures) verification(order *fhir.Value, originals Originals) (*fhir.Value, error) {
	b, err := bundleOf(order)
	if err != nil {
		return nil, err
	}
	if len(b.resources("MedicationRequest")) == 0 {
		return nil, checkCount(nil, "MedicationRequest", 1, maxItems)
	}
	why := signatureMismatch
	_, unsigned := (Signatures{}).check(b, time.Time{})
	if unsigned == nil {
		why = s.verify(b, signatureData(b), time.Time{})
	}
	// A release judges the certificate as of the order's arrival, which only the stored order can tell.
	dependsOnArrival := why == "" || why == certificateUntrusted || why == certificateUnlisted || why == certificateRevoked
	if why == signatureMismatch || dependsOnArrival && s.ChecksRevocation() {
		original, stored, err := originalOf(b, originals)
		switch {
		case err != nil:
			return nil, err
		case original != nil:
			why = s.verifyStored(original, stored)
		case unsigned != nil:
			return nil, unsigned
		}
	}
	issue := fhir.Object("severity", "information", "code", "informational")
	if why != "" {
		issue = fhir.Object("severity", "error", "code", "invalid",
			"details", fhir.Object("coding", list(coding(spineSystem, "INVALID_VALUE", why))),
			"expression", list(fhir.NewString("Provenance.signature.data")))
	}
	return fhir.Object("resourceType", "OperationOutcome", "issue", list(issue)), nil
}

// verifyStored is like verify, for a stored order. One that was accepted outlives its CA, and fails only if it is revoked.
func (s Signatures) verifyStored(b *Bundle, stored Original) string {
	if !stored.Accepted {
		return s.verify(b, signatureData(b), stored.Arrived)
	}
	if s.IsRevoked(stored.Signed, stored.Arrived) {
		return certificateRevoked
	}
	return Signatures{}.verify(b, signatureData(b), stored.Arrived)
}

// originalOf returns the stored order that matches a released copy, both parsed and as it is stored, or nil. The signature
// must match too, or a caller could guess a redacted address by trial and error.
func originalOf(b *Bundle, originals Originals) (original *Bundle, stored Original, err error) {
	id, err := shortForm("MedicationRequest", "groupIdentifier", b.resources("MedicationRequest")[0].Get("groupIdentifier"))
	if err != nil || originals == nil {
		return nil, stored, nil // an invalid ID has no stored order
	}
	stored, err = originals(id)
	if err != nil || stored.Signed == nil {
		return nil, stored, err
	}
	copied, data := unreleased(b), signatureData(b)
	for _, form := range [...][]byte{stored.Signed, stored.Disclosed} {
		one, err := bundleOf(parseStored(form))
		if err == nil && len(one.resources("MedicationRequest")) > 0 && signatureData(one) == data && bytes.Equal(unreleased(one), copied) {
			original, err = bundleOf(parseStored(stored.Signed))
			return original, stored, err
		}
	}
	return nil, stored, nil
}

// unreleased removes the fields that a release sets from b, and returns its signed content.
func unreleased(b *Bundle) []byte {
	for _, request := range b.resources("MedicationRequest") {
		for _, name := range [...]string{"status", "intent", "basedOn"} {
			request.Delete(name)
		}
		kept := fhir.NewArray()
		for _, e := range request.Get("extension").List() {
			if e.Get("url").Str() != extDispensing {
				kept.Items = append(kept.Items, e)
			}
		}
		request.Set("extension", kept)
	}
	return fragments(b)
}
