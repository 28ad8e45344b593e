package audit

import (
	"net/http"
	"slices"

	"vertebra/storage/record"
)

// An entry is listed under every patient whom the request read. A request about one patient may read another, such as
// the other party to a proxy role. The organisation that sent it can reveal where the first patient lives, and anyone
// can become such a party by asking for a role, so the second patient must not see it.

// proxiesService is the service in which every request links two people.
const proxiesService = "proxies"

// SetAbout sets About to the patient whom the request read first, unless it concerns all of its subjects alike.
func (e *Entry) SetAbout() {
	switch {
	case len(e.Subjects) == 0, e.Mode == modeProxy:
	case e.Service == proxiesService:
		// A caller without a right to the role may belong to either party, and an invalid request names them in any order.
		if len(e.Subjects) == 1 || e.Status < http.StatusBadRequest || e.Status > http.StatusForbidden {
			e.About = e.Subjects[0]
		}
	case len(e.Subjects) > 1 && !e.listsPatients():
		e.About = e.Subjects[0]
	}
}

// listsPatients reports whether the operation reads several patients in order to return or change each of them.
func (e *Entry) listsPatients() bool {
	switch e.Service {
	case "locator", "deaths", "quality", "identity", "recall", "mailboxes", "retrieval", "operator":
		return true
	}
	return e.Operation == "ReleasePrescriptions"
}

// isAbout reports whether the request concerned the patient with the given NHS numbers, who is one of its subjects.
func (e *Entry) isAbout(numbers []record.Subject) bool {
	switch {
	case e.Mode == modeProxy:
		return !slices.Contains(numbers, record.Subject(e.Patient)) // the proxy's own record was read to check the role
	case e.About != "":
		return slices.Contains(numbers, e.About)
	}
	return e.Service != proxiesService // there it is unknown, as in all entries of earlier releases
}
