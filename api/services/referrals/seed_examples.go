package referrals

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// exampleService is a fictitious service that the Directory of Services finds in a sandbox.
type exampleService struct {
	number, name, organisation, endpoint string
	latitude, longitude                  float64
	// fields holds the remaining fields of the resource as JSON.
	fields string
}

const (
	skinClinic = `"type": [{"coding": [{"system": "urn:example:service-type", "code": "ECZEMA"}]}],
		"specialty": [{"coding": [{"system": "urn:example:specialty", "code": "DERMATOLOGY"}]}],
		"referralMethod": [{"coding": [{"system": "urn:vertebra:referral-method", "code": "e-referral"}]}],
		"availableTime": [{"availableStartTime": "09:00:00", "availableEndTime": "17:00:00"}]`
	injuriesUnit = `"type": [{"coding": [{"system": "urn:example:service-type", "code": "minor-injuries"}]}],`
	// exampleDays is the number of days, from tomorrow, on which an example service has slots.
	exampleDays = 28
)

var exampleServices = []exampleService{
	{"2000100001", "Halifax Skin Clinic", "X26", "2000099991", 53.705, -1.857, skinClinic},
	{"2000100002", "Leeds Skin Clinic", "X27", "2000099992", 53.802, -1.552, skinClinic},
	{"2000100003", "Bradford Minor Injuries Unit", "X26", "2000099991", 53.785, -1.761,
		injuriesUnit + `"availableTime": [{"allDay": true}]`},
	{"2000100004", "Leeds Night Injuries Unit", "X27", "2000099992", 53.807, -1.52,
		injuriesUnit + `"availableTime": [{"availableStartTime": "18:30:00", "availableEndTime": "08:00:00"}],
		"extension": [{"url": "urn:vertebra:age-range", "valueRange": {"low": {"value": 16}}}]`},
}

// seedExamples registers the example services whose IDs are not in use, and gives the clinics slots.
func seedExamples(ctx context.Context, update service.UpdateFunc, now time.Time) error {
	for _, e := range exampleServices {
		if err := update(ctx, registrySubject, func(tx *txn.Tx) error { return e.register(tx, now) }); err != nil {
			return err
		}
		if e.fields != skinClinic {
			continue
		}
		of := party{Service: e.number, Organisation: e.organisation}
		err := update(ctx, slotKey(of, "").Subject, func(tx *txn.Tx) error { return addExampleSlots(tx, of, now) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (e exampleService) register(tx *txn.Tx, now time.Time) error {
	resource, err := services.parse(fmt.Appendf(nil, `{"resourceType": "HealthcareService", "active": true,
		"identifier": [{"system": %q, "value": %q}], "name": %q,
		"providedBy": {"identifier": {"system": %q, "value": %q}}, "endpoint": [{"reference": "Endpoint/%s"}],
		"location": [{"reference": "#site"}],
		"contained": [{"resourceType": "Location", "id": "site", "position": {"latitude": %g, "longitude": %g}}],
		"telecom": [{"system": "phone", "value": "01632 960401"}, {"system": "phone", "value": "01632 960400",
			"extension": [{"url": "urn:vertebra:public", "valueBoolean": true}]}], %s}`,
		serviceSystem, e.number, e.name, odsSystem, e.organisation, e.endpoint, e.latitude, e.longitude, e.fields),
		e.organisation)
	if err == nil && tx.Version(services.byID(e.number)) == 0 {
		_, err = services.replace(tx, e.number, resource, now)
	}
	return err
}

// addExampleSlots offers one slot a day. Its ID follows from its time, so another seed leaves a booked slot alone.
func addExampleSlots(tx *txn.Tx, of party, now time.Time) error {
	added, request := 0, record.RequestID(sha256.Sum256([]byte(of.Service)))
	for day := range exampleDays {
		start := calendar.DayOf(now).AddDays(day + 1).UTC().Add(10 * time.Hour)
		offer := fhir.Object("resourceType", "Slot", "status", "free",
			"start", timestamp(start), "end", timestamp(start.Add(20*time.Minute)))
		bundle := fhir.Object("type", "collection", "entry", fhir.Array(fhir.Object("resource", offer)))
		slots, _, err := readSlots(bundle, of, request, now)
		if err != nil {
			return err
		}
		if tx.Version(slots[0].record.Key) == 0 {
			tx.Put(slots[0].write())
			added++
		}
	}
	return countSlots(tx, added)
}
