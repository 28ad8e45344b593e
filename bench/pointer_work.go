package bench

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
)

// ownPointer is a pointer that a client has created. kind is an index of pointerTypes.
type ownPointer struct {
	id, number string
	kind       int
}

// drawPointer creates a pointer, whose custodian is the caller's organisation.
func (m *loadClient) drawPointer(ctx context.Context) (operation, error) {
	patient, err := m.ownedPatient(ctx, forPrescriptions)
	if err != nil {
		return operation{}, err
	}
	return m.createPointer(ownPointer{number: string(patient.Number), kind: m.rng.IntN(PointersEach)}), nil
}

// drawSupersede replaces the last pointer that the client has created.
func (m *loadClient) drawSupersede(ctx context.Context) (operation, error) {
	last := m.open.pointer
	if last.id == "" {
		return m.substitute(ctx, opPoint, (*loadClient).drawPointer)
	}
	m.open.pointer = ownPointer{}
	return m.createPointer(last), nil
}

// createPointer returns the operation that creates a pointer like p, and that replaces p if it has an ID.
func (m *loadClient) createPointer(p ownPointer) operation {
	custodian := recordOrganisation
	if m.load.settings.Profile != nil {
		custodian = care.Organisation
	}
	body := appendPointer(nil, uuid.NewString(), p.number, custodian, p.kind)
	if p.id != "" {
		body = fmt.Appendf(body[:len(body)-1], `,"relatesTo":[{"code":"replaces","target":{"identifier":{"value":%q}}}]}`, p.id)
	}
	header := http.Header{"Content-Type": {"application/fhir+json"}}
	o := m.request(call.Request{Method: http.MethodPost, Path: producerPath, Header: header, Body: body})
	o.onResult = func(right bool, responses []patientResponse) {
		if right && responses[0].location != "" {
			p.id = path.Base(responses[0].location)
			m.open.pointer = p
		}
	}
	return o
}

// drawInventory reads the next page of the organisation's inventory, and starts again after the last.
func (m *loadClient) drawInventory(context.Context) (operation, error) {
	o := m.request(call.Request{Method: http.MethodGet, Path: producerPath + "/$inventory" + m.open.inventoryQuery})
	o.onResult = func(right bool, responses []patientResponse) {
		m.open.inventoryQuery = ""
		if !right {
			return
		}
		head := responses[0].body[:min(len(responses[0].body), 1000)] // the link precedes the entries
		if next, err := url.Parse(gjson.GetBytes(head, "link.0.url").Str); err == nil && next.RawQuery != "" {
			m.open.inventoryQuery = "?" + next.RawQuery
		}
	}
	return o, nil
}
