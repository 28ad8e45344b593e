package workloads

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
)

// SubscriptionsPath is the path of the subscriptions to signals.
const SubscriptionsPath = "/multicast-notification-service/subscriptions"

// CreateMailbox returns the admin request that registers a mailbox of care.Organisation, which may use every service.
func CreateMailbox(m call.Mailbox) call.Request {
	return post("/admin/v1/mailboxes", `{"mailbox_id":%q,"ods_code":%q,"password":%q,"shared_key":%q,"sends":["*"]}`,
		m.ID, care.Organisation, m.Password, m.Key)
}

// SubscriberHeaders returns the gateway headers of an application that may subscribe.
func SubscriberHeaders() http.Header {
	return http.Header{
		"Nhsd-Access-Mode":               {"application-restricted"},
		"Nhsd-Application-Id":            {"bench"},
		"Nhsd-Scopes":                    {"mns:subscribe patient/Subscription.write"},
		"Nhsd-End-User-Organisation-Ods": {care.Organisation},
		"X-Correlation-Id":               {uuid.NewString()},
		"Content-Type":                   {"application/fhir+json"},
	}
}

// ChangesAt returns the criteria for changes to the patients of a practice.
func ChangesAt(practice string) string {
	return "eventType='pds-record-change-2' AND gpcode='" + practice + "'"
}

// Subscribe returns the request that subscribes a mailbox to signals.
func Subscribe(mailbox, criteria string) call.Request {
	req := post(SubscriptionsPath, `{"resourceType":"Subscription","status":"requested","reason":"","criteria":%q,`+
		`"channel":{"type":"message","endpoint":"mesh://%s?workflow_id=BENCH","payload":"application/json"}}`,
		criteria, mailbox)
	req.Header = SubscriberHeaders()
	return req
}

// ChangePatient returns the update that follows a version of a patient whose first version is male.
func ChangePatient(number string, version int) call.Request {
	gender := [...]string{"male", "female"}[version%2]
	return call.Patch(number, strconv.Itoa(version),
		fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, gender))
}

// ParseEvent returns the NHS number and the version in a signal or an event message. An invalid version is 0.
func ParseEvent(body []byte) (number string, version int) {
	number, text := gjson.GetBytes(body, "subject").Str, gjson.GetBytes(body, "versionid").Str
	if header := gjson.GetBytes(body, "entry.0.resource"); header.Exists() {
		number, text = header.Get("extension.0.extension.0.valueIdentifier.value").Str, header.Get("meta.versionId").Str
	}
	version, _ = strconv.Atoi(strings.Trim(text, `W/"`))
	return number, version
}

// Arrival is the nth item of a sequence, from 1: a change of a patient, or a message from a sender.
type Arrival struct {
	Of  string
	Nth int
}

// ArrivalOf returns the change that an event reports. The first change creates version 2.
func ArrivalOf(event []byte) Arrival {
	number, version := ParseEvent(event)
	return Arrival{number, version - 1}
}

// CheckArrivals checks that a mailbox received each sequence once and in order, and nothing else. sent holds the
// length of each sequence, and messages identify one by its rank there.
func CheckArrivals(sent map[string]int, arrivals []Arrival) (findings []string) {
	sequences, last := slices.Sorted(maps.Keys(sent)), map[string]int{}
	for _, a := range arrivals {
		if rank, expected := slices.BinarySearch(sequences, a.Of); !expected {
			findings = append(findings, "an unexpected item arrived")
		} else if a.Nth != last[a.Of]+1 {
			findings = append(findings, fmt.Sprintf("sequence %d: item %d arrived after item %d", rank, a.Nth, last[a.Of]))
		}
		last[a.Of] = max(last[a.Of], a.Nth)
	}
	for rank, of := range sequences {
		if last[of] != sent[of] {
			findings = append(findings, fmt.Sprintf("sequence %d ends with item %d of %d", rank, last[of], sent[of]))
		}
	}
	return findings
}
