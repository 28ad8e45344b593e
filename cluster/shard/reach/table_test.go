package reach

import (
	"strings"
	"testing"
	"time"
)

// event is a step of a script about the peer p, whose witnesses are a and b.
type event struct {
	after time.Duration
	// late lists the peers that are well past their limits. A report is "a" if a hears p, and "-a" if it does not.
	late, reports string
	want          Route
}

func TestRoutes(t *testing.T) {
	direct, silent := Route{}, Route{Silent: true}
	throughA, throughB := Route{Via: "a", Silent: true}, Route{Via: "b", Silent: true}
	recovering := Route{Via: "a"}
	for name, script := range map[string][]event{
		"a healthy peer": {{0, "", "a b", direct}},
		"a failed node":  {{0, "p", "", silent}, {ms, "p", "-a -b", silent}, {time.Second, "", "", direct}},
		"a cut link": {
			{0, "p", "-b a", throughA}, {time.Second, "p", "a", throughA},
			{time.Second, "", "a", recovering}, {recoversAfter - time.Second, "", "a", direct},
		},
		"a lossy link": {
			{0, "p", "a", throughA}, {2 * time.Second, "", "a", recovering}, {ms, "p", "a", throughA},
			{2 * time.Second, "", "a", recovering}, {time.Second, "", "a", direct},
		},
		"a report from before the silence": {{0, "", "a", direct}, {ReportLife + ms, "p", "", silent}},
		"the peer fails after its link":    {{0, "p", "a", throughA}, {ms, "p", "-a", silent}},
		"the relay stays":                  {{0, "p", "b", throughB}, {time.Second, "p", "a", throughB}},
		"the relay fails":                  {{0, "p", "a b", throughA}, {ms, "p a", "", throughB}, {ms, "p a b", "", silent}},
		"the relay is no longer asked":     {{0, "p", "a", throughA}, {witnessLife + ms, "p", "", silent}},
		"the relay fails after the repair": {{0, "p", "a", throughA}, {ms, "a", "", direct}},
		"the peer vouches for itself":      {{0, "p", "p", silent}},
	} {
		var table Table
		var now time.Duration
		for i, e := range script {
			now += e.after
			for report := range strings.FieldsSeq(e.reports) {
				witness, denies := strings.CutPrefix(report, "-")
				table.NoteReport(now, witness, "p", !denies)
			}
			table.Update(now, []string{"p", "a", "b"}, func(peer string) time.Duration {
				if strings.Contains(e.late, peer) {
					return time.Second
				}
				return -silenceLimit
			})
			if got := table.Routes()["p"]; got != e.want {
				t.Errorf("%s, step %d: got %+v, want %+v", name, i, got, e.want)
			}
		}
	}
}

// When a data centre is lost, a witness may still hear it for a moment after this node's limit has passed.
func TestARelayWaitsForTheWitnessToNotice(t *testing.T) {
	for lateness, want := range map[time.Duration]string{patience - 1: "", patience: "a"} {
		var table Table
		table.NoteReport(0, "a", "p", true)
		late := map[string]time.Duration{"p": lateness, "a": -silenceLimit}
		if got := table.Update(0, nil, func(peer string) time.Duration { return late[peer] })["p"].Via; got != want {
			t.Errorf("%v after the limit, the relay is %q, want %q", lateness, got, want)
		}
	}
}
