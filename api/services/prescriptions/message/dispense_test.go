package message

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// noticeOf parses dispense.json after applying change.
func noticeOf(t *testing.T, change func(b *Bundle, lines []*fhir.Value)) (prescriptions.Notification, error) {
	t.Helper()
	b, err := ReadBundle(fixture(t, "dispense.json"))
	if err != nil {
		t.Fatal(err)
	}
	change(b, b.resources("MedicationDispense"))
	if b, err = ReadBundle(b.root.JSON()); err != nil {
		t.Fatal(err)
	}
	return ParseDispense(b)
}

// morePacks adds copies of a line, each with its own ID.
func morePacks(t *testing.T, b *Bundle, line *fhir.Value, more int) (packs []*fhir.Value) {
	t.Helper()
	for i := range more {
		pack := tree(t, line.JSON())
		pack.Get("quantity").Set("value", &fhir.Value{Kind: fhir.KindNumber, Text: strconv.Itoa(i + 1)})
		entries := b.root.Get("entry")
		entries.Items = append(entries.Items, fhir.Object("fullUrl", nonEmpty(NameUUID("pack", strconv.Itoa(len(entries.Items)))), "resource", pack))
		packs = append(packs, pack)
	}
	return packs
}

func setItem(line *fhir.Value, id string) {
	at(authorising(line), "identifier").Set("value", fhir.NewString(id))
}

func setType(line *fhir.Value, code string) {
	at(line, "type", "coding").Set("code", fhir.NewString(code))
}

// The packs of an item count as one item, and must have the same status.
func TestAnItemOfSeveralPacks(t *testing.T) {
	for _, c := range []struct {
		name    string
		change  func(b *Bundle, lines []*fhir.Value)
		items   int
		refused string
	}{
		{"as it is", func(*Bundle, []*fhir.Value) {}, 2, ""},
		{"two packs", func(b *Bundle, lines []*fhir.Value) { morePacks(t, b, lines[0], 1) }, 2, ""},
		{"three packs of each", func(b *Bundle, lines []*fhir.Value) {
			morePacks(t, b, lines[0], 2)
			morePacks(t, b, lines[1], 2)
		}, 2, ""},
		{"named in either case", func(b *Bundle, lines []*fhir.Value) {
			const id = "abcdef00-1111-4111-8111-000000000003"
			setItem(lines[0], id)
			setItem(morePacks(t, b, lines[0], 1)[0], strings.ToUpper(id))
		}, 2, ""},
		{"another word for the status", func(b *Bundle, lines []*fhir.Value) {
			at(morePacks(t, b, lines[0], 1)[0], "type", "coding").Set("display", fhir.NewString("Dispensed"))
		}, 2, ""},
		{"another status", func(b *Bundle, lines []*fhir.Value) { setType(morePacks(t, b, lines[0], 1)[0], "0003") }, 0, "MedicationDispense.type"},
		{"no status", func(b *Bundle, lines []*fhir.Value) { morePacks(t, b, lines[0], 1)[0].Delete("type") }, 0, "MedicationDispense.type"},
		{"five items", func(b *Bundle, lines []*fhir.Value) {
			for i, pack := range morePacks(t, b, lines[0], 3) {
				setItem(pack, "22222222-2222-4222-8222-00000000000"+strconv.Itoa(i))
			}
		}, 0, "Expected at most 4."},
		{"too many packs", func(b *Bundle, lines []*fhir.Value) { morePacks(t, b, lines[0], maxPacks-1) }, 0, "Expected at most 100."},
	} {
		n, err := noticeOf(t, c.change)
		if got := len(n.Items); c.refused == "" && (err != nil || got != c.items) {
			t.Errorf("%s: %d items, %v", c.name, got, err)
		}
		if c.refused != "" && (err == nil || !strings.Contains(diagnostics(err), c.refused)) {
			t.Errorf("%s: %v, want %s", c.name, err, c.refused)
		}
	}
}

// It is enough for one pack to give the reason.
func TestWhyAnItemOfSeveralPacksIsNotDispensed(t *testing.T) {
	n, err := noticeOf(t, func(b *Bundle, lines []*fhir.Value) {
		setType(lines[0], "0002")
		morePacks(t, b, lines[0], 1)[0].Set("statusReasonCodeableConcept", concept(dispenseReasonSystem, "0010", ""))
	})
	if err != nil || n.Items[0].Reason != "0010" {
		t.Errorf("%+v, %v", n.Items, err)
	}
}

// The issue number comes from the release if possible, and the total from the pharmacy.
func TestTheIssueIsThatOfTheRelease(t *testing.T) {
	for _, c := range []struct {
		released, counted []int // repeats allowed and issued, or nil if absent
		issue, issues     int
	}{{[]int{5, 0}, []int{5, 0}, 1, 6}, {[]int{5, 0}, []int{5, 1}, 1, 6}, {nil, []int{5, 1}, 2, 6}, {[]int{5, 2}, nil, 3, 6}, {[]int{5, 0}, []int{9, 0}, 1, 10}, {nil, nil, 0, 0}} {
		n, err := noticeOf(t, func(_ *Bundle, lines []*fhir.Value) {
			for _, line := range lines {
				if c.released != nil {
					authorising(line).Set("basedOn", fhir.NewArray(fhir.Object("extension", list(repeatInformation(c.released[0], c.released[1])))))
				}
				if c.counted != nil {
					addExtension(line, repeatInformation(c.counted[0], c.counted[1]))
				}
			}
		})
		if err != nil || n.Issue != c.issue || n.Issues != c.issues {
			t.Errorf("%+v: issue %d of %d, %v", c, n.Issue, n.Issues, err)
		}
	}
}

// A pharmacy may generate its own release ID, even a new one for each retry.
func TestNotificationAcceptsAnyReleaseID(t *testing.T) {
	follow := func(id string) func(*Bundle, []*fhir.Value) {
		return func(b *Bundle, _ []*fhir.Value) {
			b.resource("MessageHeader").Get("response").Set("identifier", fhir.NewString(id))
		}
	}
	first, err := noticeOf(t, follow("dispensary-0042"))
	if err != nil || first.Release != "dispensary-0042" {
		t.Fatalf("%q, %v", first.Release, err)
	}
	again, err := noticeOf(t, follow("999f9999-9999-9999-9ff9-f9fff9999999"))
	if err != nil || !first.Same(again.Body) {
		t.Errorf("put together anew it is another: %v", err)
	}
}

// A return need not name the real release ID.
func TestReturnAcceptsAnyReleaseID(t *testing.T) {
	long := strings.Repeat("x", prescriptions.MaxText+1)
	for id, refused := range map[string]bool{"ee1b55f8-113c-4725-99a3-25fbad366dd6": false, "RETURN-0042": false, "": true, long: true} {
		root := tree(t, fixture(t, "return.json"))
		at(root, "focus", "identifier").Set("value", fhir.NewString(id))
		back, _, err := ParseTask(root.JSON())
		if (err != nil) != refused || err == nil && back.Release != strings.ToLower(id) {
			t.Errorf("%.40q: %v", id, err)
		}
	}
}

// The dispensing time may be in any time zone.
func TestWhenItWasHandedOver(t *testing.T) {
	for text, want := range map[string]string{
		"2026-07-01T12:30:00+01:00": "2026-07-01T11:30:00Z", "2026-07-01T00:30:00.123456+01:00": "2026-06-30T23:30:00.123456Z",
		"2026-07-01T11:30:00-00:00": "2026-07-01T11:30:00Z", "2026-07-01": "2026-06-30T23:00:00Z",
	} {
		n, err := noticeOf(t, func(_ *Bundle, lines []*fhir.Value) {
			for _, line := range lines {
				line.Set("whenHandedOver", fhir.NewString(text))
			}
		})
		if got := n.HandedOver.Format("2006-01-02T15:04:05.999999Z07:00"); err != nil || got != want {
			t.Errorf("%s is %s, %v", text, got, err)
		}
	}
}

// Items may mix http and https in the URLs of HL7's code systems.
func TestCodeSystemsWithHTTPS(t *testing.T) {
	for _, name := range fixtureNames {
		body := string(fixture(t, name))
		changed := strings.NewReplacer("http://terminology.hl7.org/", "https://terminology.hl7.org/", "http://hl7.org/fhir/CodeSystem", "https://hl7.org/fhir/CodeSystem").Replace(body)
		if err := Validate([]byte(changed), noon); strings.Contains(name, "update") == (err == nil) {
			t.Errorf("%s: %v", name, err)
		}
	}
	root := tree(t, fixture(t, "order.json"))
	category := at((&Bundle{root: root}).resources("MedicationRequest")[1], "category", "coding")
	category.Set("system", fhir.NewString("https://terminology.hl7.org/CodeSystem/medicationrequest-category"))
	if err := Validate(root.JSON(), noon); err != nil {
		t.Errorf("one item of two: %v", diagnostics(err))
	}
	category.Set("code", fhir.NewString("inpatient"))
	if err := Validate(root.JSON(), noon); err == nil || !slices.Contains(strings.Fields(diagnostics(err)), "category.") {
		t.Errorf("another category: %v", err)
	}
}
