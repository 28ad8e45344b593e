package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/lab/testenv"
)

// The codes of the two medicines in the transcripts' orders.
var modelMedicines = [2]string{"39732311000001104", "322341003"}

// The pharmacies that the patient chooses between, and the products that they supply in place of each medicine.
var (
	modelPharmacies  = []string{orderedPharmacy, "FA565"}
	modelSubstitutes = [2]string{"410011000001104", "410111000001104"}
)

// prescriptionModel is what the senders of one prescription know from the responses that they received. It has no
// transition table. The history that feeds it is in prescriptions_history_test.go.
type prescriptionModel struct {
	t       *testing.T
	rng     *rand.Rand
	rig     *rig
	handler http.Handler
	london  *time.Location
	// story has a line for each message, for the report of a failure.
	story []string
	// outcomes counts the kinds of outcome over all histories.
	outcomes map[string]int
	// retries resends each accepted message.
	retries []func()

	// written is zero until the order is accepted, and validUntil if the validity period does not limit it.
	written, validUntil time.Time
	everReleased        bool
	items               [2]modelItem
	issues              []modelIssue
	// choice is the patient's pharmacy, and nominated that of the prescription. moved is set once that has followed her.
	choice, nominated string
	moved             bool
}

type modelItem struct {
	issues int
	// reason is that of all its cancellations.
	reason string
	// cancelled is set once a response has reported the item as cancelled, and marked once one has promised that.
	// disputed is set by any cancellation, even a late one or the pharmacy's own.
	cancelled, marked, disputed bool
}

type modelIssue struct {
	// release is the ID of the release while a pharmacy has the issue, and released has the items' statuses then.
	release         string
	released        [2]string
	notifications   []modelNotification
	pharmacy, claim string
	// returned is set from a return until the next release. The issue may then be ready before its date.
	returned bool
}

type modelNotification struct {
	id       string
	at       time.Time
	statuses [2]string
	// supplied is the quantity that was handed over, and products divides it by code.
	supplied [2]int
	products [2]map[string]int
}

// statusesBefore returns the statuses of the items before the nth notification.
func (i *modelIssue) statusesBefore(n int) [2]string {
	if n == 0 {
		return i.released
	}
	return i.notifications[n-1].statuses
}

// lastSupply returns when an item was last handed over in some issues, or zero.
func lastSupply(item int, issues ...modelIssue) (last time.Time) {
	for _, issue := range issues {
		for _, n := range issue.notifications {
			if n.supplied[item] > 0 && n.at.After(last) {
				last = n.at
			}
		}
	}
	return last
}

func (m *prescriptionModel) now() time.Time { return m.rig.cluster.Time }

// midnight returns the start of the British day that is some days after that of t.
func (m *prescriptionModel) midnight(t time.Time, days int) time.Time {
	year, month, day := t.In(m.london).Date()
	return time.Date(year, month, day+days, 0, 0, 0, 0, m.london)
}

// addMonths adds months on a British clock, and stops at the end of a shorter month.
func (m *prescriptionModel) addMonths(t time.Time, months int) time.Time {
	t = t.In(m.london)
	later := t.AddDate(0, months, 0)
	if later.Day() != t.Day() {
		later = later.AddDate(0, 0, -later.Day())
	}
	return later
}

// hasExpired reports whether it is too late to release the issue at an index.
func (m *prescriptionModel) hasExpired(issue int) bool {
	return !m.now().Before(m.addMonths(m.written, min(6+6*issue, 12))) ||
		!m.validUntil.IsZero() && !m.now().Before(m.validUntil)
}

// isAbandoned reports whether an issue's last notification is so old that a partial supply counts as complete, which
// also ends the later issues.
func (m *prescriptionModel) isAbandoned(issue modelIssue) bool {
	n := len(issue.notifications)
	return n > 0 && m.now().Sub(issue.notifications[n-1].at) >= 180*24*time.Hour
}

// isDue reports whether the issue at an index has reached its download date.
func (m *prescriptionModel) isDue(issue int) bool {
	return !m.now().Before(m.midnight(m.written, 28*issue-7))
}

func (m *prescriptionModel) require(holds bool, format string, args ...any) {
	m.t.Helper()
	if !holds {
		m.t.Fatalf("%s: %s, after\n%s", m.now(), fmt.Sprintf(format, args...), strings.Join(m.story, "\n"))
	}
}

func (m *prescriptionModel) get(path string) gjson.Result {
	status, body := m.request("user:clinician", "GET", path, "", m.newID())
	m.require(status == http.StatusOK, "GET %s: %d %s", path, status, body.Raw)
	return body
}

// task returns the tracker's Task, which does not exist after the deletion.
func (m *prescriptionModel) task() gjson.Result {
	return m.get(eps + "/Task?patient:identifier=" + prescribed).Get("entry.0.resource")
}

// checkTracker compares the tracker with the model, and reports which items it shows as still to be supplied.
func (m *prescriptionModel) checkTracker() (open [2]bool) {
	task := m.task()
	if !task.Exists() {
		m.require(m.now().Sub(m.written) >= 30*24*time.Hour, "the tracker has no Task")
		return open
	}
	place := max(int(task.Get("extension.1.extension.1.valueInteger").Int())-1, 0)
	issue, status := m.issues[place], task.Get("businessStatus.coding.0.code").Str
	if status <= "0003" {
		owner := task.Get("owner.identifier.value").Str
		m.require(owner == cmp.Or(issue.pharmacy, m.nominated), "issue %d belongs to %q", place+1, owner)
	}
	m.checkClinicalTracker(issue)
	switch status {
	case "0000", "0001":
		timely := issue.returned || m.isDue(place) == (status == "0001")
		m.require(issue.release == "" && !m.hasExpired(place) && timely, "issue %d is %s", place+1, status)
	case "0002":
		m.require(issue.release != "" && issue.notifications == nil, "issue %d is with a dispenser", place+1)
	case "0004":
		remains := func(item modelItem) bool { return item.issues > place && !item.disputed }
		abandoned := slices.ContainsFunc(m.issues, m.isAbandoned)
		m.require(m.hasExpired(0) || abandoned || !slices.ContainsFunc(m.items[:], remains), "issue %d expired", place+1)
	}
	for k, item := range m.items {
		parts := task.Get(fmt.Sprintf("input.%d.extension.0.extension", k))
		code, date := parts.Get("0.valueCoding.code").Str, parts.Get("1.valueDateTime")
		m.require(code != "0007" || !item.marked, "item %d was cancelled, and is to be dispensed", k)
		m.require(code != "0005" || item.disputed, "item %d is cancelled without a cancellation", k)
		m.require(date.Time().Equal(lastSupply(k, issue)), "item %d was last dispensed %q", k, date.Str)
		if n := len(issue.notifications); n > 0 && !m.isAbandoned(issue) {
			m.require(code == issue.statusesBefore(n)[k], "item %d is %s", k, code)
		}
		open[k] = slices.Contains([]string{"0003", "0004", "0007", "0008"}, code)
	}
	return open
}

// checkClinicalTracker compares the products and quantities of the current issue with the model.
func (m *prescriptionModel) checkClinicalTracker(issue modelIssue) {
	if len(issue.notifications) == 0 {
		return
	}
	got, want := map[string]int{}, map[string]int{}
	view := m.get("/clinical-prescription-tracker/RequestGroup/E725A8-A83008-E4287S")
	for _, line := range view.Get(`entry.#(resource.resourceType=="MedicationDispense")#.resource`).Array() {
		if code, supplied := strings.CutPrefix(line.Get("medicationCodeableConcept.text").Str, "Product "); supplied {
			got[code] += int(line.Get("quantity.value").Int())
		}
	}
	for _, n := range issue.notifications {
		for _, products := range n.products {
			for code, quantity := range products {
				want[code] += quantity
			}
		}
	}
	m.require(maps.Equal(got, want), "the clinical tracker has %v, want %v", got, want)
}

// checkSubstitutes checks that the summary describes the last supply of a listed item, if that had another product.
func (m *prescriptionModel) checkSubstitutes(k int) {
	path := `entry.#(resource.medicationCodeableConcept.coding.0.code=="` + modelMedicines[k] + `").resource.note.0.text`
	note := m.get(recordPath + prescribed + "/$summary").Get(path).Str
	for _, issue := range m.issues {
		for _, n := range issue.notifications {
			if !n.at.Equal(lastSupply(k, m.issues...)) {
				continue
			}
			substituted := n.products[k][modelSubstitutes[k]] > 0
			for code, quantity := range n.products[k] {
				named := strings.Contains(note, fmt.Sprintf("Product %s (quantity %d ", code, quantity))
				m.require(named == substituted, "the summary says %q of %v", note, n.products[k])
			}
		}
	}
}

// checkPending checks that an active item of the whole record has the clinical tracker's flag of a pending cancellation.
func (m *prescriptionModel) checkPending(k int, item gjson.Result) {
	const flag = `"lineItemPendingCancellation","valueBoolean":true`
	pending := strings.Contains(item.Raw, flag)
	m.require(!pending || m.items[k].disputed && item.Get("status").Str == "active", "wrongly pending: %s", item.Raw)
	if m.items[k].disputed && item.Get("status").Str == "active" && len(m.issues) == 1 {
		view := m.get("/clinical-prescription-tracker/RequestGroup/E725A8-A83008-E4287S")
		tracked := view.Get(`entry.#(resource.resourceType=="MedicationRequest")#`).Array()[k]
		m.require(pending == strings.Contains(tracked.Raw, flag), "item %d is pending: %t, unlike in the tracker", k, pending)
	}
}

// checkRecord compares $everything with the model, and returns the status of each item and the reason for it.
func (m *prescriptionModel) checkRecord(open [2]bool) (statuses, reasons [2]string) {
	const supplyForm = "%s: %d on %s at %d"
	var got, want []string
	record := m.get(recordPath + prescribed + "/$everything?_type=MedicationRequest,MedicationDispense")
	for _, resource := range record.Get("entry.#.resource").Array()[1:] {
		code := resource.Get("medicationCodeableConcept.coding.0.code").Str
		if at := resource.Get("whenHandedOver"); at.Exists() {
			got = append(got, fmt.Sprintf(supplyForm, code, resource.Get("quantity.value").Int(), at.Str[:10], at.Time().Unix()))
		} else {
			k := slices.Index(modelMedicines[:], code)
			statuses[k], reasons[k] = resource.Get("status").Str, resource.Get("statusReason.coding.0.code").Str
			m.checkPending(k, resource)
		}
	}
	for k, item := range m.items {
		for _, issue := range m.issues {
			for _, n := range issue.notifications {
				day := n.at.In(m.london).Format(time.DateOnly)
				for code, quantity := range n.products[k] {
					want = append(want, fmt.Sprintf(supplyForm, code, quantity, day, n.at.Unix()))
				}
			}
		}
		expected := statuses[k] != "" && (statuses[k] != "cancelled" || item.disputed)
		switch {
		case item.cancelled:
			expected = statuses[k] == "cancelled" && reasons[k] == item.reason
		case open[k] && !item.marked:
			expected = statuses[k] == "active"
		case !m.everReleased && !item.disputed && m.hasExpired(0):
			expected = statuses[k] == "stopped"
		}
		m.require(expected, "item %d is %q in the whole record", k, statuses[k])
	}
	slices.Sort(got)
	slices.Sort(want)
	m.require(slices.Equal(got, want), "the whole record has the supplies %q, want %q", got, want)
	return statuses, reasons
}

// summary returns how often $summary lists each item.
func (m *prescriptionModel) summary(query string) (listed [2]int) {
	document := m.get(recordPath + prescribed + "/$summary" + query)
	codes := document.Get("entry.#.resource.medicationCodeableConcept.coding.0.code")
	for _, code := range codes.Array() {
		if k := slices.Index(modelMedicines[:], code.Str); k >= 0 {
			listed[k]++
		}
	}
	return listed
}

// check compares all views with the model, and returns what the summary lists.
func (m *prescriptionModel) check() [2]int {
	var want [2]int
	if !m.written.IsZero() {
		yearAgo := m.addMonths(m.now(), -12)
		statuses, reasons := m.checkRecord(m.checkTracker())
		for k, status := range statuses {
			ordered := !m.written.Before(yearAgo) && status != "stopped"
			supplied := !lastSupply(k, m.issues...).Before(yearAgo)
			if status != "cancelled" && (ordered || supplied) {
				want[k] = 1
			}
			if status == "cancelled" && supplied && reasons[k] >= "0008" {
				want[k] = 1
				m.outcomes["listed after a change of practice"]++
			}
			if want[k] == 1 && supplied {
				m.checkSubstitutes(k)
			}
			if want[k] == 1 && !ordered {
				m.outcomes["listed for its supply alone"]++
			}
		}
	}
	got := m.summary("")
	m.require(got == want, "the summary lists the items %v times, want %v", got, want)
	return got
}

// In any history of messages, retries and clock moves, a cancelled item is never released again, nothing is released
// after it expires, and the tracker, $everything and $summary show what the senders were told.
func TestPrescriptionHistories(t *testing.T) {
	t.Parallel()
	outcomes := map[string]int{}
	for seed := range testenv.Size(25, 600) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := newPrescriptionModel(t, uint64(seed), outcomes)
			summaries := map[time.Time][2]int{}
			for step, end := 0, m.now().AddDate(0, 17, 0); step < 40; step++ {
				m.step()
				if m.now().After(end) {
					return // the model has no purge, which can come after 18 months
				}
				listed := m.check()
				if step%8 == 7 {
					summaries[m.now()] = listed
				}
				m.rig.cluster.Time = m.now().Add(time.Second)
			}
			for _, at := range slices.SortedFunc(maps.Keys(summaries), time.Time.Compare) {
				got := m.summary("?_at=" + at.UTC().Format(time.RFC3339))
				m.require(got == summaries[at], "the summary as of %s lists %v, but listed %v", at, got, summaries[at])
			}
		})
	}
	for _, outcome := range []string{
		"order", "release", "nominated release", "notification", "amendment", "instalment", "withdrawal", "return", "claim",
		"amended claim", "status update", "retry", "R-0001", "R-0002", "R-0008", "PRESCRIPTION_EXPIRED",
		"return of a cancelled item", "listed for its supply alone", "listed after a change of practice", "early release",
		"download after a move", "two products",
	} {
		if outcomes[outcome] == 0 && !t.Failed() && outcomes["histories"] >= 25 {
			t.Errorf("no history had the outcome %q: %v", outcome, outcomes)
		}
	}
}
