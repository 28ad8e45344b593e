package message

import (
	"regexp"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

const endorsementSystem = codeSystems + "medicationdispense-endorsement"

// ParseClaim parses and validates the body of a POST /Claim.
func ParseClaim(body []byte) (prescriptions.Claim, error) {
	root, err := parse(body)
	if err != nil {
		return prescriptions.Claim{}, err
	}
	claim, err := readClaim(root)
	return claim, checkContent(&Bundle{root: root}, err, (*contentCheck).claim)
}

// readClaim extracts a claim from its resource, and checks the fields that it reads.
func readClaim(claim *fhir.Value) (c prescriptions.Claim, err error) {
	if err := checkClaim(claim); err != nil {
		return c, err
	}
	id := text(claim, "identifier", "value")
	switch {
	case id == "":
		return c, missingField("Claim", "identifier")
	case !fhir.IsUUID(id):
		return c, invalidValue("Claim.identifier")
	}
	c.Message = messageIDOf(id)
	b := &Bundle{root: claim}
	provider := b.resolve(claim.Get("provider"), claim)
	c.By = b.actor(provider)
	organisation := b.resolve(provider.Get("organization"), claim)
	c.By.Organisation, c.By.OrganisationName = odsCode(organisation), organisation.Get("name").Str()
	if err = checkActor(c.By); err != nil {
		return c, err
	}
	if c.Replaces, err = replaces(claim); err != nil {
		return c, err
	}
	if c.Person, err = personOf(identifier(b.resolve(claim.Get("patient"), claim), nhsNumberSystem)); err != nil {
		return c, locate(err, "Claim.patient.identifier")
	}
	group := extension(claim.Get("prescription"), extGroupIdentifier)
	if c.ID, err = shortForm("Claim", "prescription", extension(group, "shortForm").Get("valueIdentifier")); err != nil {
		return c, err
	}
	_, issued := claimRepeats(claim)
	c.Issue = issueCount(issued)
	c.Body = claim.JSON()
	c.Same = func(body []byte) bool {
		other, err := parse(body)
		return err == nil && slices.Equal(canonicalClaim(other), canonicalClaim(claim))
	}
	return c, nil
}

// volatileClaimElements matches the IDs and sequence numbers that a client may regenerate when it resends a claim.
var volatileClaimElements = regexp.MustCompile(volatileElements.String() + `|<sequence>[^<]*</sequence>|<system>https://fhir\.nhs\.uk/Id/claim-sequence-identifier</system><value>[^<]*</value>`)

// canonicalClaim returns a canonical form of a claim's payer, items and details, for recognising a retry.
func canonicalClaim(claim *fhir.Value) []string {
	out := element(nil, "replaces", extension(claim, extReplacementOf))
	out = element(out, "insurance", claim.Get("insurance"))
	parts := []string{""}
	for _, item := range claim.Get("item").List() {
		for _, detail := range item.Get("detail").List() {
			parts = append(parts, volatileClaimElements.ReplaceAllString(string(element(nil, "detail", detail)), ""))
		}
		for _, p := range sortedMembers(item) {
			if p.Name != "detail" {
				out = element(out, p.Name, p.Value)
			}
		}
	}
	slices.Sort(parts[1:]) // the details have no order
	parts[0] = volatileClaimElements.ReplaceAllString(string(out), "")
	return parts
}

// claimRepeats finds the repeat information of a claim: on the claim, its prescription,
// its item, or that one's first detail.
func claimRepeats(claim *fhir.Value) (allowed, issued int) {
	item := at(claim, "item")
	for _, v := range [...]*fhir.Value{claim, claim.Get("prescription"), item, at(item, "detail")} {
		if allowed, issued = repeats(v); issued >= 0 {
			return allowed, issued
		}
	}
	return allowed, issued
}

func checkClaim(claim *fhir.Value) error {
	if kind(claim) != "Claim" {
		return wrongType("Claim")
	}
	insurance := claim.Get("insurance").List()
	if len(insurance) != 1 {
		return badValue("Claim.insurance must have exactly one element.")
	}
	switch text(insurance[0], "coverage", "identifier", "value") {
	case "T1450", "RQFZ1":
	default:
		return badValue("Claim.insurance[0].coverage.identifier.value must be one of: 'T1450', 'RQFZ1'.")
	}
	items := claim.Get("item").List()
	if len(items) == 0 {
		return missingField("Claim", "item")
	}
	for _, item := range items {
		// Every detail must have an endorsement code.
		details := item.Get("detail").List()
		if len(details) == 0 {
			return missingField("Claim.item", "detail")
		}
		for _, detail := range details {
			endorsed := false
			for _, code := range detail.Get("programCode").List() {
				endorsed = endorsed || codingOf(code, endorsementSystem).Get("code").Str() != ""
			}
			if !endorsed {
				return locate(badValue("The claim is missing the required endorsement code."), "Claim.item.detail.programCode")
			}
		}
	}
	return nil
}
