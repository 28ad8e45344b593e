package simulation

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/bench/call"
	"vertebra/cluster"
)

// A node is lost directly after it has acknowledged changes. Each of them still gets an audit entry.
func TestEverySurvivingChangeIsAudited(t *testing.T) {
	remove := func(w *world, m *machine) {
		w.check(w.others(m)[0].ask(func(ctx context.Context, node *cluster.Node) error {
			return node.RemoveNode(ctx, m.name, true)
		}))
		w.machines = w.others(m)
	}
	crash := func(m *machine) { m.losePower(0, 0, false) }
	restart := func(_ *world, m *machine) { m.on() }
	forget := func(w *world, m *machine) { w.machines = w.others(m) }
	archiveAndRemove := func(w *world, m *machine) {
		moveEntries(w, w.others(m)[0])
		remove(w, m)
	}
	for i, test := range []struct {
		name    string
		machine int
		stop    func(*machine)
		after   time.Duration
		then    func(*world, *machine)
		// twice allows a change to have its own entry besides the recovered one.
		twice   bool
		speedup int
	}{
		{"the first node crashes and is removed", 0, crash, 20 * time.Second, remove, false, 0},
		{"another node never returns", 2, crash, 0, forget, false, 0},
		{"a node restarts at once", 1, crash, 0, restart, false, 0},
		{"a node restarts later", 1, crash, 20 * time.Second, restart, true, 0},
		{"a node is stopped and removed", 3, (*machine).off, 20 * time.Second, remove, false, 0},
		{"a node is removed after its entries were archived", 3, (*machine).off, 0, archiveAndRemove, false, 360},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := plan{Seed: uint64(1 + i), Shape: shape{Nodes: 4, Shards: 3, Voters: 3, Centres: 1, Rest: 1}}
			p.Shape.AuditSpeedup = test.speedup
			inWorld(t, p, io.Discard, func(w *world) {
				if err := w.await(time.Minute, checkHealthy); err != nil {
					w.fatalf("%v", err)
				}
				c, lost := w.client("clinic", clinician()), w.machines[test.machine]
				defer c.Close()
				changes := changeThrough(c, lost)
				test.stop(lost)
				w.sleep(test.after)
				test.then(w, lost)
				w.sleep(time.Minute)
				checkAudited(t, c, w.others(lost)[0], changes, test.twice)
				for _, f := range w.findings {
					t.Error(f)
				}
			})
		})
	}
}

// moveEntries names an archive through a machine, and waits until the entries that the shards have are in it.
func moveEntries(w *world, m *machine) {
	c, now := w.client("auditor", clinician()), time.Now()
	defer c.Close()
	_, err := c.tryAdmin(m, "/admin/v1/accesses/archive", archive.PlanChange{Location: w.archive, After: time.Hour})
	w.check(err)
	for limit := now.Add(2 * time.Minute); ; {
		w.sleep(10 * time.Second)
		r, err := c.verifyChains(m, now)
		w.check(err)
		if r.Archived.Entries > 0 && r.Stored.Entries+r.Unsealed.Entries == 0 {
			return
		}
		if time.Now().After(limit) {
			w.fatalf("not all entries have moved: %+v", r)
		}
	}
}

// changeThrough updates patients through one machine, and returns the IDs of each patient's requests. It takes long
// enough for the first entries to be shipped, and ends with a burst.
func changeThrough(c *client, m *machine) map[patient][]string {
	const people, rounds = 6, 12
	changes := map[patient][]string{}
	for place := range people {
		c.load(patient{Place: place}.resource("P99999"))
	}
	for version := 1; version <= rounds; version++ {
		c.w.sleep(time.Duration(rounds-version) * 300 * time.Millisecond)
		for place := range people {
			p := patient{Place: place}
			patch := fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`,
				[...]string{"male", "female"}[version%2])
			r := call.Patch(p.number(), strconv.Itoa(version), patch)
			resp, err := c.Send(c.w.ctx, m.address(httpPort), r)
			c.w.check(err)
			c.expect(http.StatusOK, "a change", resp)
			changes[p] = append(changes[p], r.ID)
		}
	}
	return changes
}

// checkAudited checks that each change is in the audit log, and that some, but not all, had to be recovered.
func checkAudited(t *testing.T, c *client, m *machine, changes map[patient][]string, twice bool) {
	all, recovered := 0, 0
	for p, requests := range changes {
		r := post("/admin/v1/accesses", `{"nhsNumber":%q}`, p.number())
		r.Header.Set("Nhsd-Scopes", access.AuditScope)
		export, err := c.Send(c.w.ctx, m.address(adminPort), r)
		c.w.check(err)
		logged := map[string][]gjson.Result{}
		gjson.ForEachLine(string(export.Body), func(event gjson.Result) bool {
			id := event.Get(`entity.#(name=="request").detail.0.valueString`).Str
			logged[id] = append(logged[id], event)
			return true
		})
		for i, id := range requests {
			all++
			if n := len(logged[id]); n != 1 && (n != 2 || !twice) {
				t.Errorf("change %d of patient %d is logged %d times", i, p.Place, len(logged[id]))
				continue
			}
			event := logged[id][0] // a recovered entry has the earlier time
			if strings.HasSuffix(event.Get("outcomeDesc").Str, audit.Recovered) {
				recovered++
			}
			if first := logged[requests[0]]; len(first) > 0 && event.Get("agent").Raw != first[0].Get("agent").Raw {
				t.Errorf("the entry %s has another caller than %s", event.Raw, first[0].Raw)
			}
		}
	}
	t.Logf("%d of %d entries were recovered", recovered, all)
	if recovered == 0 || recovered == all {
		t.Error("the test shows nothing")
	}
}
