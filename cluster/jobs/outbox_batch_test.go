package jobs

import (
	"slices"
	"testing"
)

func TestDeliveryBatches(t *testing.T) {
	small, large, unpacked := Delivery{Body: []byte("x")}, Delivery{Body: make([]byte, deliveryBody)}, Delivery{ExpandedSize: deliveryBytes - 1}
	more := func(d Delivery) Delivery { d.More = true; return d }
	for name, c := range map[string]struct {
		deliveries []Delivery
		want       int
	}{
		"all":                         {[]Delivery{small, more(small), small}, 3},
		"by number":                   {slices.Repeat([]Delivery{small}, DeliveryCount+1), DeliveryCount},
		"by size":                     {slices.Repeat([]Delivery{large}, 5), 4},
		"by size when unpacked":       {[]Delivery{unpacked, small, small}, 2},
		"an event is not parted":      {[]Delivery{large, large, more(large), more(large), large}, 2},
		"unless it is more by itself": {[]Delivery{more(large), more(large), more(large), more(large), large}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			if got := len(nextBatch(c.deliveries, DeliveryCount)); got != c.want {
				t.Errorf("%d, want %d", got, c.want)
			}
		})
	}
}
