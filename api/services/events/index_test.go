package events

import "testing"

func TestIndexUsesTheMostSelectiveCondition(t *testing.T) {
	for terms, want := range map[string]string{
		"changed_address=True AND nhsnumber=9990000026": "nhsnumber",
		"nhsnumber=9990000026 AND changed_address=True": "nhsnumber",
		"gpcode=Y1 AND subject=9990000026":              "subject",
		"changed_gp=false AND source=s AND gpcode=Y1":   "gpcode",
	} {
		c, _ := compile(Subscription{Service: Signals, Criteria: "eventType=pds-record-change-2 AND " + terms})
		if got := c.keys[0].by; got != attributePrefix+want {
			t.Errorf("%s: indexed by %s", terms, got)
		}
	}
}
