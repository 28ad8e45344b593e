package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
)

// accesses are reads of two people. Each one that was answered is in the person's audit log in the end, unless its node lost
// its power or its disk a moment later.
type accesses struct {
	Answered []answered
	Losses   []loss
	// Logged are the ids of the requests that the cluster has in the end.
	Logged map[string]bool
}

type answered struct {
	Request, Node string
	At            time.Duration
}

// loss is a time whose accesses a node may have lost.
type loss struct {
	Node     string
	From, To time.Duration
}

const (
	// unsyncedFor is how long before a loss of power an access may be that is lost with it: a tenth of a second, and the
	// syncs of a disk that was slow until then.
	unsyncedFor = 100*time.Millisecond + 2*slowestSync
	// unshippedFor is the same for the loss of a disk, in a cluster that is whole.
	unshippedFor = 3 * time.Second
)

// noteLoss notes that a machine loses what it has written down lately.
func (w *world) noteLoss(m *machine, lately time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.losses = append(w.losses, loss{m.name, w.bus.Now() - lately, w.bus.Now() + time.Second}) // an answer may be on its way
}

func (a *accesses) work(w *world, ready func()) {
	c := w.client("accesses", clinician())
	defer c.Close()
	people := []patient{{Place: firstAccessed}, {Place: firstAccessed + 1}}
	for _, p := range people {
		c.load(p.resource("P99999"))
	}
	ready()
	for c.rest(4 * time.Second) {
		if r := oneOf(c.dice, people...).read(); c.expect(http.StatusOK, "a read", c.send(httpPort, r)) {
			a.Answered = append(a.Answered, answered{r.ID, c.last.name, w.bus.Now()})
		}
	}
	w.mu.Lock()
	a.Losses, a.Logged = w.losses, map[string]bool{}
	w.mu.Unlock()
	c.until("all accesses are in the log", func(m *machine) error {
		for _, p := range people {
			r := post("/admin/v1/accesses", `{"nhsNumber":%q,"to":"2100-01-01T00:00:00Z"}`, p.number())
			r.Header.Set("Nhsd-Scopes", access.AuditScope)
			export, err := c.try(m, adminPort, r)
			if err != nil || !c.expect(http.StatusOK, "an export", export) {
				return err
			}
			gjson.ForEachLine(string(export.Body), func(event gjson.Result) bool {
				a.Logged[event.Get(`entity.#(name=="request").detail.0.valueString`).Str] = true
				return true
			})
		}
		if missing := a.missing(); len(missing) > 0 {
			return fmt.Errorf("%d are missing", len(missing))
		}
		return nil
	})
}

// missing are the accesses that have to be in the log, and are not.
func (a *accesses) missing() []answered {
	return slices.DeleteFunc(slices.Clone(a.Answered), func(one answered) bool {
		return a.Logged[one.Request] || slices.ContainsFunc(a.Losses, func(l loss) bool { return l.Node == one.Node && l.From <= one.At && one.At <= l.To })
	})
}

func (a *accesses) judge(v *verdict) {
	v.checked = len(a.Answered)
	for _, one := range a.missing() {
		v.find("access not logged", "%s answered at %v", one.Node, one.At)
	}
}
