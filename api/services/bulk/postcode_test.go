package bulk

import (
	"testing"
	"time"

	"vertebra/api/framework/service"
)

func TestATemporaryAddressMatchesUntilItEnds(t *testing.T) {
	patient := service.Resource{Body: []byte(`{"address":[{"use":"home","postalCode":"LS1 6AE"},` +
		`{"use":"temp","postalCode":"YO1 7HH","period":{"end":"2026-06-14"}}]}`)}
	midnight := time.Date(2026, 6, 14, 23, 0, 0, 0, time.UTC)
	inYork := postcode("YO1")
	if before, after := inYork(patient, midnight.Add(-1)), inYork(patient, midnight); !before || after {
		t.Errorf("the address matches before its end %t, and after it %t", before, after)
	}
}
