package system

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/sjson"

	"vertebra/api/client"
	"vertebra/api/services/prescriptions"
)

// checkEventViews parses one event in each of the formats in which the server delivers them.
func (s lossySandbox) checkEventViews(t *testing.T) {
	ctx, nems := t.Context(), s.as(t, "nems:A83008")
	sendMessage := func(path, interaction string, body []byte) *client.Response {
		req := client.Request{Method: "POST", Path: "/nems/STU3" + path, Body: body, Idempotent: true}
		return resultOf(nems.Do(ctx, req, client.WithHeader("InteractionID", "urn:nhs:names:services:"+interaction),
			client.WithHeader("fromASID", "200000000115"), client.WithHeader("toASID", "200000000116"))).must(t)
	}
	receive := func(mailbox, start string) (event client.Event) {
		awaitLong(t, "the event arrives", func() bool {
			err := drainInbox(ctx, s.Mailbox(mailbox, "password", "TestKey"), func(body []byte) error {
				if e, err := client.ParseEvent(body); err == nil && e.Subject == examplePatient {
					event = e
				}
				return nil
			})
			return resultOf(event, err).must(t).Type != ""
		})
		if !strings.HasPrefix(string(event.Raw), start) || event.ID == "" || event.Time.IsZero() {
			t.Errorf("got the ID %q and the time %v from %s", event.ID, event.Time, event.Raw)
		}
		return event
	}
	for format, start := range map[string]string{"xml": "<", "json": "{"} {
		sendMessage("/Subscription", "clinicals-sync:SubscriptionsApiPost", fmt.Appendf(nil, `{
			"resourceType": "Subscription", "status": "requested", "reason": "Direct care", "contact": [{"system": "url",
				"use": "work", "value": "https://directory.spineservices.nhs.uk/STU3/Organization/A83008"}],
			"criteria": "/Bundle?type=message&Patient.identifier=%s&MessageHeader.event=vaccinations-1",
			"channel": {"type": "message", "endpoint": "A83008OT001", "payload": "application/fhir+%s"}}`,
			"http://fhir.nhs.net/Id/nhs-number|"+examplePatient, format))
		message := strings.ReplaceAll(string(s.example("publish-message")), "3cfdf880", fmt.Sprintf("%08x", len(format)))
		sendMessage("/Events/1/$process-message", "events:Vaccinations.Write", []byte(message))
		if e := receive("A83008OT001", start); e.Type != "vaccinations-1" || e.Change != "new" {
			t.Errorf("%s: got the type %q and the change %q", format, e.Type, e.Change)
		}
	}

	resultOf(s.as(t, "app:mns").Subscribe(ctx, []byte(`{"resourceType": "Subscription", "status": "requested",
		"reason": "Direct care", "criteria": "eventType=pds-record-change-2",
		"channel": {"type": "message", "endpoint": "mesh://X26ABC2?workflow_id=GP", "payload": "application/fhir+json"}}`),
	)).must(t)
	if err := addEmail(ctx, s.as(t, "user:clinician"), examplePatient, "megan@example.com"); err != nil {
		t.Fatal(err)
	}
	e := receive("X26ABC2", `{"resourceType":"Bundle"`)
	if e.Type != "pds-record-change-2" || !strings.HasSuffix(e.DataRef, examplePatient) {
		t.Errorf("got the type %q and the link %q", e.Type, e.DataRef)
	}
}

// checkInstalments sends the client's own messages for a repeat-dispensing prescription.
func (s lossySandbox) checkInstalments(t *testing.T) {
	ctx, dispenser := t.Context(), s.as(t, "user:dispenser")
	const key = "000001-A83008-00001"
	id := key + string(prescriptions.CheckCharacter(key))
	order := strings.NewReplacer("24F5DA-A83008-7EFE6Z", id, "11111111-", "22222222-",
		`"acute"`, `"continuous-repeat-dispensing"`).Replace(string(s.example("order")))
	order = resultOf(sjson.Set(order, "entry.1.resource.dispenseRequest.numberOfRepeatsAllowed", 1)).must(t)
	resultOf(s.as(t, "user:prescriber").SendPrescriptionMessage(ctx, []byte(order))).must(t)

	pharmacy := client.Dispenser{
		ODSCode: "VNE51", Name: "The Simple Pharmacy", Phone: "01134960000", UserID: "1", RoleID: "2",
		Address: client.Address{Lines: []string{"17 Austhorpe Road"}, Postcode: "LS15 8BA"}, ReimbursementAuthority: "T1450",
	}
	resp := resultOf(dispenser.ReleasePrescriptions(ctx, resultOf(pharmacy.ReleaseByID(id)).must(t))).must(t)
	p := resultOf(client.ParseRelease(resp.Body)).must(t).Passed[0]
	item := p.Items[0]
	notify := func(supply client.Supply) checkedResult[*client.Response] {
		supply.ItemID = item.ID
		message := resultOf(pharmacy.Notification(p, time.Now(), supply)).must(t)
		return resultOf(dispenser.SendPrescriptionMessage(ctx, message))
	}
	expect := func(status client.PrescriptionStatus, itemStatus client.ItemStatus) {
		t.Helper()
		task := expectItems(t, 1, dispenser.TrackPrescriptions(ctx, url.Values{"identifier": {id}}))[0]
		tracked := resultOf(client.ParsePrescription(task)).must(t)
		first := tracked.Items[0]
		got := []any{tracked.ID, tracked.NHSNumber, tracked.Pharmacy, tracked.Status, first.ID, first.Status}
		if want := []any{p.ID, p.NHSNumber, p.Pharmacy, status, item.ID, itemStatus}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	expect(p.Status, item.Status)
	notify(client.Supply{Status: client.ItemDispensed}).mustFail(t, client.ErrInvalid) // without a quantity
	notify(client.Supply{Status: client.ItemOwing}).must(t)
	expect(client.PrescriptionActive, client.ItemOwing)
	notify(client.Supply{Status: client.ItemPartlyDispensed, Quantity: client.Quantity{Value: 5}}).must(t)
	expect(client.PrescriptionActive, client.ItemPartlyDispensed)
	notify(client.Supply{Status: client.ItemNotDispensed, Reason: "0010"}).must(t)
	expect(client.PrescriptionAwaitingRelease, client.ItemToBeDispensed) // the second issue
}
