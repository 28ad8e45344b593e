package workloads

import (
	"fmt"
	"net/http"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/prescribing"
)

// Order signs and sends a prescription.
func Order(send Sender, p prescribing.Prescription, signer *prescribing.Signer, now time.Time) error {
	body, err := p.Order(signer, now)
	if err == nil {
		_, err = send.ok("an order", post(prescribing.MessagePath, "%s", body))
	}
	return err
}

// Release is a response to a pharmacy.
type Release struct {
	// ID identifies the response, and Prescriptions lists the IDs of those that it contains.
	ID            string
	Prescriptions []string
}

// ReleaseNominated requests the prescriptions that are nominated to a pharmacy. There may be none.
func ReleaseNominated(send Sender, pharmacy string) (Release, error) {
	return release(send, prescribing.Collect(uuid.NewString(), pharmacy), "NO_MORE_PRESCRIPTIONS")
}

// ReleaseByID requests one prescription. The release is empty if another pharmacy has it.
func ReleaseByID(send Sender, p prescribing.Prescription, pharmacy string) (Release, error) {
	return release(send, p.Release(uuid.NewString(), pharmacy), "PRESCRIPTION_WITH_ANOTHER_DISPENSER")
}

func release(send Sender, body []byte, emptyCode string) (r Release, err error) {
	resp := send(post(prescribing.ReleasePath, "%s", body))
	parsed := gjson.ParseBytes(resp.Body)
	switch {
	case resp.Code() == emptyCode:
		return r, nil
	case resp.Status != http.StatusOK || parsed.Get("resourceType").Str == "OperationOutcome":
		return r, &StatusError{"a release", resp}
	}
	r.ID = parsed.Get("id").Str
	for _, order := range parsed.Get(`parameter.#(name=="passedPrescriptions").resource.entry`).Array() {
		item := order.Get(`resource.entry.#(resource.resourceType=="MedicationRequest").resource`)
		r.Prescriptions = append(r.Prescriptions, item.Get("groupIdentifier.value").Str)
	}
	return r, nil
}

// CheckReleasedOnce checks the releases of a prescription. It may have none only if its order was not acknowledged.
func CheckReleasedOnce(id string, acknowledged bool, releases []string) error {
	if len(releases) > 1 || acknowledged && len(releases) == 0 {
		return fmt.Errorf("%s was released %d times: %q", id, len(releases), releases)
	}
	return nil
}
