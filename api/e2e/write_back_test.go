package e2e

import (
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"

	"vertebra/cluster/clustertest"
)

// A client that reads a restricted patient's record and writes it back with a change keeps what the read hid.
func TestAnUpdateKeepsWhatTheReadHid(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clinicalRig{spine: newSpine(t)}
		(&secretWorld{spine: r.spine}).register()
		n := harold.number
		for _, c := range []struct {
			as, at, body, hidden string
			change               [2]string
		}{
			{"app:implants", implantPath, hipImplant(n, "S1", "note", `[{"text":"Not safe for MRI"}]`), "Not safe for MRI",
				[2]string{"contained.0.lotNumber", `"CHANGED"`}},
			{"app:implants", implantPath, hipImplant(n, "S2", "contained.0.note", `[{"text":"Not safe for MRI"}]`),
				"Not safe for MRI", [2]string{"contained.0.lotNumber", `"CHANGED"`}},
			{"app:implants", implantPath, hipImplant(n, "S3", "note", `[{"text":"Not safe for MRI"}]`), "Not safe for MRI",
				[2]string{"note", `[{"text":"CHANGED"}]`}},
			{"app:imms", imms, dose(t, n, uuid.NewString(), "performer.0.actor.identifier.value", `"HIDDEN"`), "HIDDEN",
				[2]string{"location.identifier", `{"system":"urn:sites","value":"CHANGED"}`}}, // a PUT must have one
			{"user:clinician", producerPath + "/DocumentReference",
				ownPointer(n, "context.sourcePatientInfo", withJSON(numberReference(n), "display", `"Harold of Halifax"`)),
				"Harold of Halifax", [2]string{"description", `"CHANGED"`}},
			{"user:ndop", optOut,
				withJSON(consentOf(n, "active"), "text.status", `"additional"`, "text.div", strconv.Quote(xhtml("By post"))),
				"By post", [2]string{"policy.0.uri", `"https://www.gov.uk/CHANGED"`}},
		} {
			r.load(harold.plain())
			created := r.send(c.as, "POST", c.at, c.body)
			r.expect(created, 201)
			location, _, _ := strings.Cut(created.Header().Get("Location"), "/_history")
			url := c.at + "/" + path.Base(location)
			read := func() string { return r.expect(r.send(c.as, "GET", url, ""), 200).Raw }

			r.load(harold.line("R", "", ""))
			r.expect(r.send(c.as, "PUT", url, withJSON(read(), c.change[:]...), "If-Match", `W/"1"`), 200)
			if shown := read(); strings.Contains(shown, c.hidden) {
				t.Errorf("%s: a read of the restricted patient has %q", c.at, c.hidden)
			}
			r.expect(r.office("restrict", numberArg("patient", n), codeArg("confidentiality", "U")), 200)
			if kept := read(); !strings.Contains(kept, c.hidden) || !strings.Contains(kept, "CHANGED") {
				t.Errorf("%s: the update lost %q or its change: %s", c.at, c.hidden, kept)
			}
		}
	})
}
