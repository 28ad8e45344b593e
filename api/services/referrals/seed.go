package referrals

import (
	"context"
	"encoding/json"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// seedFixtures registers three sample services if the seed requests the fixture mailboxes. seed.services adds the
// examples for searches, which share their endpoints.
func seedFixtures(seed service.Seed) (service.SeedFunc, error) {
	var examples string
	if err := seed.Take("services", &examples); err != nil || examples != "" && examples != "fixtures" {
		return nil, &service.SeedError{Field: "seed.services", Reason: `must be "fixtures"`}
	}
	var mailboxes json.RawMessage
	err := seed.Take("mailboxes", &mailboxes)
	return func(ctx context.Context, change service.UpdateFunc) error {
		if examples != "" {
			if err := seedExamples(ctx, change, seed.Now); err != nil {
				return service.SeedAt("seed.services", err)
			}
		}
		if string(mailboxes) != `"fixtures"` {
			return nil
		}
		return service.SeedAt("seed.mailboxes", change(ctx, registrySubject, func(tx *txn.Tx) error {
			for _, f := range [...]struct{ number, name, organisation, mailbox string }{
				{"2000099991", "Halifax Urgent Treatment Centre", "X26", "X26ABC1"},
				{"2000099992", "West Yorkshire 111", "X27", "X26ABC3"},
				{"2000099993", "The Simple Pharmacy", "A83008", "A83008OT001"},
			} {
				owner := fhir.Object("identifier", identifier(odsSystem, f.organisation))
				endpoint := fhir.Object("resourceType", endpoints.kind, "status", "active",
					"connectionType", coding("http://terminology.hl7.org/CodeSystem/endpoint-connection-type", "hl7-fhir-msg"),
					"payloadType", fhir.Array(concept(coding("http://terminology.hl7.org/CodeSystem/endpoint-payload-type", "bars"))),
					endpoints.owner, owner, "address", "mesh://"+f.mailbox)
				provided := fhir.Object("resourceType", services.kind, "identifier", fhir.Array(identifier(serviceSystem, f.number)), "active", true,
					services.owner, owner, "name", f.name, "endpoint", fhir.Array(fhir.Object("reference", "Endpoint/"+f.number)))
				if _, err := endpoints.replace(tx, f.number, endpoint, seed.Now); err != nil {
					return err
				}
				if _, err := services.replace(tx, f.number, provided, seed.Now); err != nil {
					return err
				}
			}
			return nil
		}))
	}, err
}
