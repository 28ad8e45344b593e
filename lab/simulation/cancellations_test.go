package simulation

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/prescribing"
)

// cancellations is a workload that cancels an item while a pharmacy holds it. The item must be marked, and then
// cancelled when the pharmacy returns the prescription, which a second cancellation must report.
type cancellations struct{ Answers []cancellation }

// cancellation holds the response codes before and after the return.
type cancellation struct{ Prescription, Before, After string }

const markedForCancellation, alreadyCancelled = "R-0002", "R-0006"

var cancellationCode = regexp.MustCompile(`R-\d{4}`)

func (all *cancellations) work(w *world, ready func()) {
	signer, err := prescribing.NewSigner(time.Now().Add(-24 * time.Hour))
	w.check(err)
	if err != nil {
		return
	}
	c := w.client("cancellations", prescribing.Caller())
	defer c.Close()
	ready()
	for place := 0; c.rest(4 * time.Minute); place++ {
		p, then := prescribing.Series{Seed: ^w.plan.Seed, Patients: 5, Pharmacies: 1}.At(place), time.Now().Add(-3*time.Hour)
		p.Pharmacy = prescribing.Pharmacy(9) // no other workload releases for it
		order, err := p.Order(signer, then)
		w.check(err)
		if !c.expect(http.StatusOK, "an order", c.send(httpPort, post(prescribing.MessagePath, "%s", order))) {
			return
		}
		released := c.send(httpPort, post(prescribing.ReleasePath, "%s", p.Release(uuid.NewString(), p.Pharmacy)))
		if !c.expect(http.StatusOK, "a release", released) {
			return
		}
		cancel := func() string {
			return string(cancellationCode.Find(c.send(httpPort, post(prescribing.MessagePath, "%s", cancelFirstItem(order))).Body))
		}
		before := cancel()
		back := p.Return(uuid.NewString(), gjson.GetBytes(released.Body, `parameter.#(name=="passedPrescriptions").resource.id`).Str, p.Pharmacy, then)
		if !c.expect(http.StatusOK, "a return", c.send(httpPort, post(prescribing.TaskPath, "%s", back))) {
			return
		}
		all.Answers = append(all.Answers, cancellation{p.ID, before, cancel()})
	}
}

// cancelFirstItem converts an order to the message that cancels its first item.
func cancelFirstItem(order []byte) string {
	const reason = `"status":"cancelled","statusReason":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/medicationrequest-status-reason","code":"0001"}]}`
	var entries []string
	items := 0
	for _, entry := range gjson.GetBytes(order, "entry").Array() {
		switch entry.Get("resource.resourceType").Str {
		case "MessageHeader":
			entries = append(entries, strings.Replace(entry.Raw, `"prescription-order"`, `"prescription-order-update"`, 1))
		case "MedicationRequest":
			if items++; items == 1 {
				entries = append(entries, strings.Replace(entry.Raw, `"status":"active"`, reason, 1))
			}
		default:
			entries = append(entries, entry.Raw)
		}
	}
	return fmt.Sprintf(`{"resourceType":"Bundle","id":%[1]q,"identifier":{"system":"https://tools.ietf.org/html/rfc4122","value":%[1]q},"type":"message","entry":[%s]}`,
		uuid.NewString(), strings.Join(entries, ","))
}

func (all *cancellations) check(v *verdict) {
	for _, one := range all.Answers {
		v.checked += 5
		if one.Before != markedForCancellation || one.After != alreadyCancelled {
			v.report("not cancelled", "%s: %q before the return, %q after it", one.Prescription, one.Before, one.After)
		}
	}
}
