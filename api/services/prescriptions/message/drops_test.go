package message

import (
	"encoding/json"
	"regexp"
	"testing"

	"vertebra/api/fhir"
)

// withoutMeaning matches the fields that a write may ignore, because they say nothing about the patient or the
// prescription. They are the fixed labels of a status update, whose Tasks are not stored.
var withoutMeaning = regexp.MustCompile(`^transaction\.entry\.(request\.(method|url)|resource\.intent)$` +
	`|^transaction\.entry\.resource\.(basedOn|owner)\.identifier\.system$`)

// Every field of a write must reach the rules, in a command or in the body that they store. TestMessagesAreKept checks
// that they do store it.
func TestNoFieldIsDropped(t *testing.T) {
	t.Run("fixtures", func(t *testing.T) {
		for _, name := range []string{"order", "cancel", "release", "dispense", "return", "withdraw", "claim", "update"} {
			if !checkFields(t, name, fixture(t, name+".json")) {
				t.Errorf("%s is not accepted", name)
			}
		}
	})
	t.Run("published examples", func(t *testing.T) {
		checked := 0
		for name, body := range exampleFiles(t) {
			if checkFields(t, name, body) {
				checked++
			}
		}
		if checked < 30 {
			t.Errorf("only %d writes were found", checked)
		}
	})
}

// checkFields changes each value of a write in turn, and fails if that makes no difference to its command. It reports
// false if the body is not an acceptable write.
func checkFields(t *testing.T, name string, body []byte) bool {
	root := tree(t, body)
	command, stored := commandOf(root)
	if command == "" || fhir.Equal(parseStored(stored), root) {
		return command != ""
	}
	var visit func(v *fhir.Value, path string)
	visit = func(v *fhir.Value, path string) {
		for _, p := range v.Properties {
			visit(p.Value, path+"."+p.Name)
		}
		for _, item := range v.Items {
			visit(item, path)
		}
		if v.Kind == fhir.KindObject || v.Kind == fhir.KindArray {
			return
		}
		original := *v
		*v = *anotherValue(v)
		if changed, _ := commandOf(root); changed == command && !withoutMeaning.MatchString(path) {
			t.Errorf("%s: %s is accepted and ignored", name, path)
		}
		*v = original
	}
	if kind(root) == "Bundle" {
		visit(root, text(root, "type"))
	} else {
		visit(root, kind(root))
	}
	return true
}

// anotherValue returns a different value, if possible of the same format, so that validation lets it pass.
func anotherValue(v *fhir.Value) *fhir.Value {
	if v.Kind != fhir.KindString || v.Text == "" {
		return fhir.NewString("other")
	}
	changed := []byte(v.Text)
	last := len(changed) - 1
	if _, isTime := parseTime(v); isTime {
		last = len("2006") - 1
	}
	if changed[last] == '1' {
		changed[last] = '2'
	} else {
		changed[last] = '1'
	}
	return fhir.NewString(string(changed))
}

// commandOf returns a text that has all that the rules receive of a write, and the body that they store, if any. The text
// is empty if the write is rejected.
func commandOf(root *fhir.Value) (command string, stored []byte) {
	body := root.JSON()
	var parsed any
	b, err := ReadBundle(body)
	switch {
	case kind(root) == "Claim":
		claim, invalid := ParseClaim(body)
		stored, err = claim.Body, invalid
	case kind(root) == "Task":
		back, withdrawal, invalid := ParseTask(body)
		if back != nil {
			parsed, stored = back, back.Body
		} else if withdrawal != nil {
			parsed, stored = withdrawal, withdrawal.Body
		}
		err = invalid
	case kind(root) == "Parameters":
		r, invalid := ParseRelease(Parameters{root}, true)
		parsed, err = []any{r.Message, r.ID, r.By, r.Owner, r.Agent}, invalid
	case text(root, "type") == "transaction":
		parsed, err = ParseUpdates(body)
	case err != nil: // the other messages must be bundles
	case b.Event == OrderEvent:
		order, invalid := ParseOrder(b, Signatures{}, noon)
		stored, err = order.Body, invalid
	case b.Event == UpdateEvent:
		cancel, invalid := ParseCancel(b)
		stored, err = cancel.Body, invalid
	case b.Event == DispenseEvent:
		notification, invalid := ParseDispense(b)
		stored, err = notification.Body, invalid
	default:
		return "", nil
	}
	entries, _ := parsed.([]UpdateEntry)
	for _, entry := range entries {
		if entry.Err != nil {
			err = entry.Err
		}
	}
	if err != nil {
		return "", nil
	}
	encoded, _ := json.Marshal([]any{parsed, stored})
	return string(encoded), stored
}

func TestReasonOfTheWholePrescriptionIsUsed(t *testing.T) {
	b, _ := ReadBundle(fixture(t, "dispense.json"))
	for _, line := range b.resources("MedicationDispense") {
		addExtension(line, extend(extNonDispensing, "valueCoding", coding(dispenseReasonSystem, "0010", "")))
		line.Set("type", concept(dispenseTypeSystem, "0002", ""))
	}
	if n, err := ParseDispense(b); err != nil || n.Items[0].Reason != "0010" {
		t.Errorf("got %+v, %v", n.Items, err)
	}
}
