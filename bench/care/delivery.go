package care

import (
	"fmt"
	"slices"

	"github.com/tidwall/gjson"
)

// Change is a status change of a referral or booking.
type Change struct {
	// Number is the patient's NHS number.
	Number, ID, Status string
}

// ParseChange returns the change that a mailbox message reports.
func ParseChange(message []byte) Change {
	return Change{
		gjson.GetBytes(message, `entry.#(resource.resourceType=="Patient").resource.identifier.0.value`).Str,
		gjson.GetBytes(message, FocusID).Str, gjson.GetBytes(message, "entry.1.resource.status").Str,
	}
}

// CheckDelivery checks that a mailbox received exactly the acknowledged changes, in order for each patient. It returns
// one message for each patient whose changes differ.
func CheckDelivery(acknowledged, mailed []Change) (wrong []string) {
	var people []string
	lists := map[string]*[2][]string{}
	for side, changes := range [][]Change{acknowledged, mailed} {
		for _, c := range changes {
			if lists[c.Number] == nil {
				people, lists[c.Number] = append(people, c.Number), new([2][]string)
			}
			lists[c.Number][side] = append(lists[c.Number][side], c.ID+" "+c.Status)
		}
	}
	for _, number := range people {
		if want, got := lists[number][0], lists[number][1]; !slices.Equal(want, got) {
			same := 0
			for same < min(len(want), len(got)) && want[same] == got[same] {
				same++
			}
			wrong = append(wrong, fmt.Sprintf("after %d of a person's changes %.300s were acknowledged, and the mailbox has %.300s", same, fmt.Sprint(want[same:]), fmt.Sprint(got[same:])))
		}
	}
	return wrong
}
