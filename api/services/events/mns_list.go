package events

import (
	"net/url"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// PageSize is how many subscriptions a page of a list has.
const PageSize = 100

// Continue reads continue_from: the id behind which the page begins; "" for the first.
func Continue(values []string) (string, error) {
	if len(values) == 0 || values[0] == "" {
		return "", nil
	}
	if len(values) > 1 || !isUUID4(values[0]) {
		f := faults{}
		f.add("continue_from", "Please provide a valid continue_from")
		return "", f.refusal()
	}
	return strings.ToLower(values[0]), nil
}

// List answers GET /subscriptions with those of the application whose ids come behind
// from, in the order of their ids. base is the path of the service.
func List(r record.Reader, application, from, base string) (fhir.Answer, error) {
	page, more, err := ownedBy(r, Signals, application, from)
	if err != nil {
		return fhir.Answer{}, err
	}
	link := fhir.NewArray(linkTo("self", base+"/subscriptions"+continued(from)))
	if more {
		link.Items = append(link.Items, linkTo("next", base+"/subscriptions"+continued(page[len(page)-1].ID)))
	}
	entries := fhir.NewArray()
	for _, s := range page {
		resource, err := fhir.ParseJSON(s.Resource)
		if err != nil {
			return fhir.Answer{}, ErrCorrupt
		}
		entries.Items = append(entries.Items, object("fullUrl", text(base+"/subscriptions/"+s.ID), "resource", resource))
	}
	bundle := object("resourceType", text("Bundle"), "type", text("searchset"), "link", link, "entry", entries)
	return fhir.Answer{Status: 200, Body: bundle.JSON()}, nil
}

func linkTo(relation, to string) *fhir.Value {
	return object("relation", text(relation), "url", text(to))
}

func continued(from string) string {
	if from == "" {
		return ""
	}
	return "?continue_from=" + url.QueryEscape(from)
}

// ownedBy returns a page of an owner's subscriptions to signals, and whether there are more.
func ownedBy(r record.Reader, service Service, owner, from string) (page []Subscription, more bool, err error) {
	for rec, err := range r.ScanFrom(ownerSubject(service, owner), record.SubscriptionOwners, from) {
		if err != nil {
			return nil, false, err
		}
		if rec.Key.Rest <= from {
			continue
		}
		if len(page) == PageSize {
			return page, true, nil
		}
		h, found, err := find(r, rec.Key.Rest)
		if err != nil {
			return nil, false, err
		}
		if found {
			page = append(page, h.Subscription)
		}
	}
	return page, false, nil
}
