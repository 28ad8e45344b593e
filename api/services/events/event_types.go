package events

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// checkSignal rejects an unknown signal type, because a subscription to it would never receive anything.
func checkSignal(r record.Reader, event string) error {
	if slices.Contains(signalNames(), event) {
		return nil
	}
	stages, err := ReadStages(r)
	if err != nil {
		return err
	}
	if _, named := stages[event]; named {
		return nil
	}
	f := faults{}
	f.add("criteria", "Please provide a valid criteria: "+unknownEvent(event, append(signalNames(), stages.named()...)))
	return f.err()
}

// unknownEvent returns an error text that suggests the nearest known events.
func unknownEvent(event string, known []string) string {
	text := "there is no event type " + fhir.Truncate(event)
	if near := fhir.Nearest(event, known); len(near) > 0 {
		return text + ", the nearest are " + strings.Join(near, ", ")
	}
	slices.Sort(known)
	return text + ", there are " + strings.Join(known, ", ")
}

// messageNames returns the first version of each message in the catalogue.
func messageNames() (names []string) {
	for _, t := range messageTypes() {
		names = append(names, t.Family+"-1")
	}
	return names
}

// EventTypes lists all events that can be subscribed to, as JSON.
func EventTypes(r record.Reader) (fhir.Response, error) {
	stages, err := ReadStages(r)
	if err != nil {
		return fhir.Response{}, err
	}
	list := func(names []string) *fhir.Value {
		slices.Sort(names)
		all := fhir.NewArray()
		for _, name := range slices.Compact(names) {
			entry := fhir.Object("type", name)
			if stage := stages.Of(name); stage != Active {
				entry.Set("stage", fhir.NewString(string(stage)))
			}
			all.Items = append(all.Items, entry)
		}
		return all
	}
	body := fhir.Object("signals", list(append(signalNames(), stages.named()...)), "messages", list(messageNames())).JSON()
	return fhir.Response{Status: 200, ContentType: contentTypeJSON, Body: body}, nil
}
