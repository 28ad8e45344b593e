package implants

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

const resourceType = "DeviceUseStatement"

// The statuses of a record.
const (
	active  = "active"
	removed = "completed"
	inError = "entered-in-error"
)

// devicePath selects the Device of a stored record, which contains exactly one.
const devicePath = `contained.#(resourceType=="Device")`

// implant is the JSON of a valid DeviceUseStatement.
type implant []byte

func (i implant) get(path string) string { return gjson.GetBytes(i, path).Str }

func (i implant) gtin() string { return i.get(devicePath + ".udiCarrier.0.deviceIdentifier") }

func (i implant) serial() string { return strings.TrimSpace(i.get(devicePath + ".serialNumber")) }

// counts reports whether searches, exports and recalls find the record. It is false for the empty guard record.
func (i implant) counts() bool { return len(i) > 0 && i.get("status") != inError }

// duplicates reports whether two records say that the same device is in place.
func (i implant) duplicates(other implant) bool {
	return i.get("status") == active && other.get("status") == active &&
		i.serial() != "" && i.serial() == other.serial() && i.gtin() == other.gtin()
}

// parse validates a request body and completes its Device. statuses lists the statuses that the request may set.
func parse(body []byte, now time.Time, statuses ...string) (*fhir.Value, fhir.Number, error) {
	resource, err := rest.Parse(body, resourceType)
	if err != nil {
		return nil, "", err
	}
	if !slices.Contains(statuses, resource.Get("status").Str()) {
		return nil, "", invalid("status", "must be one of "+strings.Join(statuses, ", "))
	}
	n, err := rest.ParseNumber(rest.Token(resource.Get("subject").Get("identifier")), resourceType+".subject.identifier")
	badContent := rest.CheckContent(resource) // of the resource as it was sent
	return resource, n, cmp.Or(err, checkPeriod(resource, now), completeDevice(resource), badContent)
}

func invalid(path, reason string) error {
	return rest.Invalid(resourceType + "." + path + " " + reason)
}

func checkPeriod(resource *fhir.Value, now time.Time) error {
	period, status := resource.Get("timingPeriod"), resource.Get("status").Str()
	start, end := period.Get("start").Str(), period.Get("end").Str()
	isPast := func(date string) bool {
		day, ok := calendar.ParseDay(date)
		return ok && day <= calendar.DayOf(now)
	}
	switch {
	case !isPast(start):
		return invalid("timingPeriod.start", "must be a date that is not in the future")
	case end == "" && status == removed:
		return invalid("timingPeriod.end", "is required for a device that was removed")
	case end != "" && (!isPast(end) || end < start):
		return invalid("timingPeriod.end", "must be a date between the start and today")
	}
	return nil
}

func isNoDevice(contained *fhir.Value) bool { return contained.Get("resourceType").Str() != "Device" }

// completeDevice pads the GTIN to 14 digits, and fills in the elements that only the barcode has.
func completeDevice(resource *fhir.Value) error {
	devices := slices.DeleteFunc(slices.Clone(resource.Get("contained").List()), isNoDevice)
	if len(devices) != 1 || resource.Get("device").Get("reference").Str() != "#"+devices[0].Get("id").Str() {
		return invalid("device", "must refer to the only contained Device")
	}
	device, carrier := devices[0], devices[0].Get("udiCarrier").At(0)
	barcode, ok := parseBarcode(carrier.Get("carrierHRF").Str())
	if !ok {
		return rest.Invalid("Device.udiCarrier[0].carrierHRF must have the form (01)GTIN(10)LOT(21)SERIAL")
	}
	gtin, ok := service.ParseGTIN(cmp.Or(carrier.Get("deviceIdentifier").Str(), barcode["01"]))
	if !ok {
		return rest.Invalid("Device.udiCarrier[0].deviceIdentifier must be a GTIN with a correct check digit")
	}
	if scanned, _ := service.ParseGTIN(cmp.Or(barcode["01"], gtin)); scanned != gtin {
		return rest.Invalid("Device.udiCarrier[0].deviceIdentifier differs from carrierHRF")
	}
	carrier.Set("deviceIdentifier", fhir.NewString(gtin))
	for _, part := range [...]struct{ element, scanned string }{
		{"lotNumber", barcode["10"]}, {"serialNumber", barcode["21"]},
	} {
		switch sent := device.Get(part.element); {
		case part.scanned == "":
		case sent == nil:
			device.Set(part.element, fhir.NewString(part.scanned))
		case sent.Str() != part.scanned:
			return rest.Invalid("Device." + part.element + " differs from carrierHRF")
		}
	}
	return nil
}

var applicationIdentifier = regexp.MustCompile(`\(\d{2,4}\)`)

// parseBarcode splits the human-readable form of a GS1 barcode into its values, by application identifier. It rejects
// an empty or repeated part. An empty text has no parts.
func parseBarcode(text string) (parts map[string]string, ok bool) {
	values := applicationIdentifier.Split(text, -1)
	parts = map[string]string{}
	for i, name := range applicationIdentifier.FindAllString(text, -1) {
		name, value := strings.Trim(name, "()"), strings.TrimSpace(values[i+1])
		if value == "" || parts[name] != "" {
			return nil, false
		}
		parts[name] = value
	}
	return parts, strings.TrimSpace(values[0]) == ""
}

// Administrations returns the device of a record, for recalls.
func Administrations(rec record.Record) []service.Administration {
	i := implant(rec.Body)
	if !i.counts() {
		return nil
	}
	device := service.Administration{
		Device: i.gtin(), Serial: i.serial(), Lot: i.get(devicePath + ".lotNumber"),
		When: i.get("timingPeriod.start"), Organisation: i.get("source.identifier.value"),
	}
	if i.get("status") == removed {
		device.Removed = i.get("timingPeriod.end")
	}
	return []service.Administration{device}
}

// ExportSpec declares that exports have implants. A record that was entered in error counts as deleted.
func ExportSpec() service.ExportSpec {
	return service.ExportSpec{Table: record.Implants, Types: []string{resourceType},
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			if rec.Key.Rest == "" {
				return nil, nil
			}
			one := service.Resource{Type: resourceType, ID: rec.Key.Rest}
			if implant(rec.Body).counts() {
				one.Body = rec.Body
			}
			return []service.Resource{one}, nil
		}}
}
