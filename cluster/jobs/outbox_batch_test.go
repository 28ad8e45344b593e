package jobs

import (
	"slices"
	"testing"

	"vertebra/cluster/jobs/jobapi"
)

func TestDeliveryBatches(t *testing.T) {
	small, large, unpacked := jobapi.Delivery{Body: []byte("x")}, jobapi.Delivery{Body: make([]byte, deliveryBody)}, jobapi.Delivery{ExpandedSize: deliveryBytes - 1}
	more := func(d jobapi.Delivery) jobapi.Delivery { d.More = true; return d }
	for name, c := range map[string]struct {
		deliveries []jobapi.Delivery
		want       int
	}{
		"all":                         {[]jobapi.Delivery{small, more(small), small}, 3},
		"by number":                   {slices.Repeat([]jobapi.Delivery{small}, jobapi.DeliveryCount+1), jobapi.DeliveryCount},
		"by size":                     {slices.Repeat([]jobapi.Delivery{large}, 5), 4},
		"by size when unpacked":       {[]jobapi.Delivery{unpacked, small, small}, 2},
		"an event is not parted":      {[]jobapi.Delivery{large, large, more(large), more(large), large}, 2},
		"unless it is more by itself": {[]jobapi.Delivery{more(large), more(large), more(large), more(large), large}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			if got := len(nextBatch(c.deliveries, jobapi.DeliveryCount)); got != c.want {
				t.Errorf("%d, want %d", got, c.want)
			}
		})
	}
}
