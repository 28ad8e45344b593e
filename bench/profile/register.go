package profile

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"vertebra/api/framework/access"
	"vertebra/api/services/mailboxes"
	"vertebra/api/services/pointers"
	"vertebra/bench/call"
	"vertebra/bench/care"
)

// Admin sends a request with a JSON body to a path below /admin/v1/. Deleting a missing item is not an error.
type Admin func(ctx context.Context, method, path string, body any) error

// application describes the registration of one caller.
type application struct {
	caller       call.Caller
	organisation string
	scopes       []string
}

func applications() []application {
	var worker []string
	for _, name := range []string{
		"personal-demographics-service", "summary-care-record", "record-locator", "fhir-prescribing", "fhir-dispensing",
		"data-quality",
	} {
		worker = append(worker, "urn:nhsd:apim:user-nhs-id:aal3:"+name)
	}
	booking := access.ApplicationScope("booking-and-referral")
	all := []application{
		{call.Worker, care.Organisation, worker},
		{call.Provider, care.Organisation, []string{
			access.LoadScope, "mns:subscribe", booking, access.ApplicationScope("immunisation-fhir-api"), "imms:*.CRUDS",
		}},
		{call.Booker, care.BookingOrganisation, []string{booking}},
	}
	for i := range uint64(call.Registrars) {
		all = append(all, application{call.Registrar(i), care.Organisation, []string{"deaths:register"}})
	}
	return all
}

// APIKey returns the name under which a caller's application is registered.
func (p *Profile) APIKey(caller call.Caller) string {
	if caller == call.Worker {
		return "bench-" + p.ID
	}
	return "bench-" + p.ID + "-" + string(caller)
}

func (p *Profile) issuer() string { return "urn:vertebra:bench:" + p.ID }

// adminRequest is one step of a registration or of its removal.
type adminRequest struct {
	method, path string
	body         any
}

// Register registers the mailbox, the applications and the user's identity provider. It can be repeated.
func (p *Profile) Register(ctx context.Context, admin Admin) error {
	jwk, _ := access.PublicJWK(&p.key.PublicKey)
	keys := []json.RawMessage{jwk}
	steps := []adminRequest{
		p.putMailbox(p.MailboxSecret),
		{http.MethodPost, "issuers", access.Issuer{Issuer: p.issuer(), Provider: access.CIS2, Keys: keys}},
		{http.MethodPost, "permissions", pointers.Permission{
			Application: p.APIKey(call.Worker), Organisation: care.Organisation, Flags: []string{"allow-all-pointer-types"},
		}},
	}
	for _, app := range applications() {
		if app.caller == call.Provider {
			app.scopes = append(app.scopes, access.MailboxScopePrefix+p.Mailbox().ID)
		}
		steps = append(steps, adminRequest{http.MethodPost, "applications", access.ClientChange{
			APIKey: p.APIKey(app.caller), Organisation: &app.organisation, Scopes: &app.scopes, AddKeys: keys,
		}})
	}
	return admin.sendAll(ctx, steps)
}

// Unregister makes the profile's credentials useless. A mailbox cannot be deleted, so it gets secrets that are not kept.
func (p *Profile) Unregister(ctx context.Context, admin Admin) error {
	steps := []adminRequest{{http.MethodDelete, "issuers?issuer=" + url.QueryEscape(p.issuer()), nil}}
	for _, app := range applications() {
		steps = append(steps, adminRequest{http.MethodDelete, "applications?apiKey=" + p.APIKey(app.caller), nil})
	}
	return admin.sendAll(ctx, append(steps, p.putMailbox(rand.Text())))
}

func (p *Profile) putMailbox(secret string) adminRequest {
	mailbox := mailboxes.Mailbox{ID: p.Mailbox().ID, ODS: care.Organisation, Password: secret, SharedKey: secret}
	return adminRequest{http.MethodPost, "mailboxes", mailbox}
}

func (admin Admin) sendAll(ctx context.Context, steps []adminRequest) error {
	for _, step := range steps {
		if err := admin(ctx, step.method, step.path, step.body); err != nil {
			return fmt.Errorf("%s /admin/v1/%s: %w", step.method, step.path, err)
		}
	}
	return nil
}
