package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Each check accepts a correct history, and rejects it after one value is changed.
func TestChecksFindWhatIsWrong(t *testing.T) {
	const (
		records = `{"Histories":[{"First":"Old","Operations":[{"kind":"write","outcome":"ok","call":1,"return":2,"expect":1,"value":"New"},` +
			`{"kind":"read","outcome":"ok","call":3,"return":4,"version":2,"got":"New"}]}]}`
		lives = `{"Steps":[{"Loaded":{"Place":2}},{"Loaded":{"Place":1,"Restricted":true},"Into":2},` +
			`{"Asked":1,"Saw":{"Place":2,"Restricted":true,"HasAddress":false,"ByPostcode":false}}]}`
		deliveries = `{"Sent":{"p":2,"LATE":1},"Got":{"EAGER":[{"Of":"p","Nth":1},{"Of":"p","Nth":2}],` +
			`"LATE":[{"Of":"p","Nth":1},{"Of":"LATE","Nth":1},{"Of":"p","Nth":2}]}}`
		prescriptions = `{"Given":{"A":["till 0"]}}`
		alarms        = `{"Alarms":[{"Set":{"First":"2027-01-04T08:00:00Z","Times":1},"End":{"Rang":["2027-01-04T08:00:01Z"]}}]}`
		accesses      = `{"Answered":[{"Request":"a","Node":"n1","At":1},{"Request":"b","Node":"n1","At":5}],` +
			`"Losses":[{"Node":"n1","From":4,"To":6}],"Logged":{"a":true}}`
		archived = `{"Reads":[{"Request":"a","Node":"n1","At":1,"Sent":1},{"Request":"b","Node":"n1","At":5,"Sent":1},` +
			`{"Request":"c","Node":"n1","At":8,"Sent":1},{"Request":"d","Sent":2}],"Entries":{"a":1,"c":2,"d":2},` +
			`"Losses":[{"Node":"n1","From":4,"To":6}],"Repeats":[{"Node":"n1","From":7,"To":9}],` +
			`"Exports":[{"Lacks":0}],"MustMove":true,"Archived":5,"Findings":[]}`
		vaccinations = `{"Doses":[{"Told":[201,422]}],"Searches":[{"Want":{"a":2},"Got":{"a":2}}]}`
		deaths       = `{"Looks":[{"Status":"matched","Dead":true,"HasIssues":false},{"Status":"cancelled","Dead":false,"HasIssues":true}]}`
		submissions  = `{"Rounds":[{"Reports":[{"Want":{"stored":2},"Got":{"stored":2}}],"Due":["a 1"],"Held":["a 1"]}]}`
		bookings     = `{"Slots":[{"Told":[409,200],"Stands":1,"Busy":1}],"Acknowledged":[{"Number":"1","ID":"a","Status":"booked"}],` +
			`"Mailed":[{"ID":"a","Number":"1","Status":"booked"}]}`
		registrations = `{"Looks":[{"MovedBefore":false,"Status":"requested"},` +
			`{"Acknowledged":"completed","Status":"completed","Transfers":1,"MovedAfter":true}]}`
		// Two patients change, at 1 s and 3 s. The cut at 4 s is restored, and a disk from 5 s is recovered.
		backups = `{"Writes":[{"Person":1,"Version":2,"Begun":1000000000,"Acknowledged":2000000000,"Shard":1,"Index":7},` +
			`{"Person":2,"Version":2,"Begun":3000000000,"Acknowledged":3500000000,"Shard":2,"Index":7}],"Successors":[` +
			`{"Cut":4000000000,"People":{"1":{"Version":2,"Events":[2],"Later":[3],"Next":{"Version":3,"Index":100}},` +
			`"2":{"Version":2,"Later":[2,3],"Next":{"Version":3,"Index":101}}}},` +
			`{"Lost":5000000000,"CompleteTo":{"1":1500000000,"2":4000000000},"People":{` +
			`"1":{"Version":1,"Events":[2],"Later":[9],"Next":{"Version":9,"Index":102}},"2":{"Version":2,"Later":[3],"Next":{"Version":3,"Index":103}}}}]}`
		// A clock was a minute ahead, so the cut's true time may be anything from 1 s on.
		skewed = `{"Skews":[{"From":1000000000,"To":9000000000,"By":60000000000}],"Writes":[{"Person":1,"Version":2,"Acknowledged":2000000000},` +
			`{"Person":2,"Version":2,"Begun":3000000000,"Acknowledged":3500000000}],"Successors":[{"Cut":8000000000,"Asked":0,"People":{` +
			`"1":{"Version":1,"Later":[9],"Next":{"Version":9,"Index":1}},"2":{"Later":[9],"Version":1,"Next":{"Version":9,"Index":1}}}}]}`
	)
	tested := map[string]bool{}
	for _, c := range []struct{ workload, history, right, wrong, finds string }{
		{"records", records, `"version":2,"got":"New"`, `"version":1,"got":"Old"`, "not linearizable"},
		{"lives", lives, `"ByPostcode":false`, `"ByPostcode":true`, "person shown wrongly"},
		{"lives", lives, `"Saw":{"Place":2`, `"Saw":{"Place":1`, "person shown wrongly"},
		{"deliveries", deliveries, `"p":2`, `"p":3`, "not once and in order"},
		{"deliveries", deliveries, `{"Of":"LATE","Nth":1}`, `{"Of":"LATE","Nth":1},{"Of":"LATE","Nth":1}`, "not once and in order"},
		{"deliveries", deliveries, `"EAGER":[{"Of":"p","Nth":1}`, `"EAGER":[{"Of":"p","Nth":2},{"Of":"p","Nth":1}`, "not once and in order"},
		{"prescriptions", prescriptions, `"till 0"`, `"till 0","till 1"`, "prescription not given once"},
		{"prescriptions", prescriptions, `"till 0"`, ``, "prescription not given once"},
		{"alarms", alarms, `"Times":1`, `"Times":2`, "timer not once"},
		{"alarms", alarms, `08:00:01Z`, `07:59:59Z`, "timer early"},
		{"extracts", `{"Jobs":[{"Want":{"a":2},"Got":{"a":2}}]}`, `"Got":{"a":2}`, `"Got":{"a":3}`, "extract not of its moment"},
		{"handovers", `{"Searches":[{"Found":true}]}`, `true`, `false`, "stale search"},
		{"cancellations", `{"Answers":[{"Before":"R-0002","After":"R-0006"}]}`, `R-0006`, `R-0001`, "not cancelled"},
		{"opt-outs", `{"Reads":[{"Restricted":true,"HasAddress":false}]}`, `false`, `true`, "opt-out shown wrongly"},
		{"proxies", `{"Reads":[{"Revoked":true,"Status":403}]}`, `403`, `200`, "revoked proxy admitted"},
		{"proxies", `{"Reads":[{"Status":200}]}`, `200`, `403`, "proxy rejected"},
		{"registrations", registrations, `"Transfers":1`, `"Transfers":0`, "registration not atomic"},
		{"registrations", registrations, `"MovedAfter":true`, `"MovedAfter":false`, "registration not atomic"},
		{"registrations", registrations, `"MovedBefore":false`, `"MovedBefore":true`, "registration not atomic"},
		{"registrations", registrations, `"Status":"completed"`, `"Status":"requested"`, "decision lost"},
		{"vaccinations", vaccinations, `422`, `201`, "identifier not given once"},
		{"vaccinations", vaccinations, `"Got":{"a":2}`, `"Got":{"a":1}`, "vaccinations shown wrongly"},
		{"recalls", `{"Recalls":[{"Want":["1","2"],"Got":["1","2"]}]}`, `"Got":["1","2"]`, `"Got":["1"]`, "recalled wrongly"},
		{"deaths", deaths, `"Dead":false`, `"Dead":true`, "death shown wrongly"},
		{"deaths", deaths, `"HasIssues":false`, `"HasIssues":true`, "death shown wrongly"},
		{"submissions", submissions, `"Got":{"stored":2}`, `"Got":{"stored":1,"unchanged":1}`, "submission counted wrongly"},
		{"submissions", submissions, `"Held":["a 1"]`, `"Held":["a 1","a 2"]`, "submission not stored once"},
		{"bookings", bookings, `409`, `200`, "slot not booked once"},
		{"bookings", bookings, `"Busy":1`, `"Busy":0`, "slot shown wrongly"},
		{"bookings", bookings, `{"ID":"a"`, `{"ID":"b"`, "not once and in order"},
		{"accesses", accesses, `"From":4`, `"From":6`, "access not logged"},
		{"archived accesses", archived, `"a":1`, `"a":0`, "access not logged"},
		{"archived accesses", archived, `"From":4`, `"From":6`, "access not logged"},
		{"archived accesses", archived, `"a":1`, `"a":2`, "access logged twice"},
		{"archived accesses", archived, `"From":7`, `"From":9`, "access logged twice"},
		{"archived accesses", archived, `"Lacks":0`, `"Lacks":1`, "export incomplete"},
		{"archived accesses", archived, `"Archived":5`, `"Archived":0`, "void"},
		{"archived accesses", archived, `"Findings":[]`, `"Findings":["link 2 was changed"]`, "chain not verified"},
		{"backups", backups, `"1":{"Version":2`, `"1":{"Version":1`, "acknowledged write lost"},
		{"backups", backups, `"Cut":4000000000`, `"Cut":2500000000`, "write from later"},
		{"backups", backups, `"Lost":5000000000`, `"Lost":2500000000`, "write from later"},
		{"backups", backups, `"1":1500000000`, `"1":2500000000`, "acknowledged write lost"},
		{"backups", backups, `"Index":100`, `"Index":7`, "index used again"},
		{"backups", backups, `"Later":[9],"Next":{"Version":9`, `"Later":[2],"Next":{"Version":2`, "version used again"},
		{"backups", backups, `"Later":[2,3]`, `"Later":[3]`, "events not once"},
		{"backups", backups, `"Events":[2],"Later":[3]`, `"Events":[2],"Later":[2,3]`, "events not once"},
		{"backups", backups, `"Events":[2],"Later":[9]`, `"Events":[2],"Later":[]`, "events not once"},
		{"backups", skewed, `"From":1000000000`, `"From":2500000000`, "acknowledged write lost"},
		{"backups", skewed, `"Asked":0`, `"Asked":2500000000`, "acknowledged write lost"},
		{"backups", skewed, `"Later":[9],"Version":1`, `"Later":[9],"Version":2`, "not one moment"},
	} {
		judgeText := func(history string) []finding {
			path := filepath.Join(t.TempDir(), historyName)
			if err := os.WriteFile(path, fmt.Appendf(nil, `{%q:%s}`, c.workload, history), 0o600); err != nil {
				t.Fatal(err)
			}
			writeJSON(t, path, readHistory(t, path)) // round trip, as in a run
			_, found := checkHistories(readHistory(t, path))
			return found
		}
		if found := judgeText(c.history); len(found) > 0 {
			t.Errorf("%s, sound: %v", c.workload, found)
		}
		found := judgeText(strings.Replace(c.history, c.right, c.wrong, 1))
		if !slices.ContainsFunc(found, func(f finding) bool { return f.Kind == c.finds }) {
			t.Errorf("%s with %s: %v, want %q", c.workload, c.wrong, found, c.finds)
		}
		tested[c.workload] = true
	}
	for name := range newWorkloads() {
		if !tested[name] {
			t.Errorf("the check of %s has no row here", name)
		}
	}
}
