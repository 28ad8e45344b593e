package implants

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

const hip = `{"resourceType":"DeviceUseStatement","status":"active","timingPeriod":{"start":"2025-06-01"},
	"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9996200027"}},"device":{"reference":"#d"},
	"contained":[{"resourceType":"Device","id":"d","udiCarrier":[{"deviceIdentifier":"5012345678900"}],"lotNumber":"L"}]}`

// lateEvening is on 2 June in Britain.
var lateEvening = time.Date(2025, 6, 1, 23, 30, 0, 0, time.UTC)

func TestParse(t *testing.T) {
	const gtin, barcode = "contained.0.udiCarrier.0.deviceIdentifier", "contained.0.udiCarrier.0.carrierHRF"
	for _, c := range []struct{ path, value, want string }{ // want is the GTIN and serial number, or part of the error
		{gtin, "96385074", "00000096385074/"},
		{gtin, "036000291452", "00036000291452/"},
		{gtin, "096385074", "deviceIdentifier must"},
		{gtin, "5012345678901", "deviceIdentifier must"},
		{barcode, "(01)05012345678900(17)310131(10)L(21)S9", "05012345678900/S9"},
		{barcode, "(01)00000096385074", "deviceIdentifier differs"},
		{barcode, "(10)M", "lotNumber differs"},
		{barcode, "(21)1(21)2", "carrierHRF must"},
		{barcode, "(21)", "carrierHRF must"},
		{barcode, "0105012345678900", "carrierHRF must"},
		{"timingPeriod.start", "2025-06-02", "05012345678900/"},
		{"timingPeriod.start", "2025-06-03", "timingPeriod.start"},
		{"timingPeriod.start", "2025-05", "timingPeriod.start"},
		{"timingPeriod.end", "2025-05-31", "timingPeriod.end"},
		{"status", removed, "timingPeriod.end"},
		{"status", inError, "status must"},
		{"device.reference", "Device/1", "device must"},
		{"contained.1.resourceType", "Device", "device must"},
		{"subject.identifier.system", "urn:local", "subject.identifier"},
		{"colour", "red", "colour"},
	} {
		body, _ := sjson.Set(hip, c.path, c.value)
		resource, _, err := parse([]byte(body), lateEvening, active, removed)
		var got string
		if issue, rejected := errors.AsType[*fhir.Issue](err); rejected {
			got = issue.Diagnostics
		} else {
			got = implant(resource.JSON()).gtin() + "/" + implant(resource.JSON()).serial()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s = %s: %q, want %q", c.path, c.value, got, c.want)
		}
	}
}

// FuzzParse checks that a recall can find every record that is accepted.
func FuzzParse(f *testing.F) {
	f.Add(hip)
	f.Add(strings.Replace(hip, `"deviceIdentifier":"`, `"carrierHRF":"(21)S1(01)0`, 1))
	f.Fuzz(func(t *testing.T, body string) {
		if resource, _, err := parse([]byte(body), lateEvening, active, removed); err == nil {
			if found := Administrations(record.Record{Body: resource.JSON()}); len(found) != 1 || len(found[0].Device) != 14 {
				t.Errorf("a recall finds %+v", found)
			}
		}
	})
}
