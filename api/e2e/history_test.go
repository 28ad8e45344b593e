package e2e

import (
	"maps"
	"slices"
	"testing"

	"vertebra/api"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

var (
	firstVisitor = details{nth(11), "Twitchett", "Stacey", "female", "1984-03-02", "KT11 2QY"}
	regular      = details{nth(12), "Ollerhead", "Gladys", "female", "1950-06-07", "HX14 5ER"}
)

// Every operation of the core services is in TestRequestsDoNotGrowWithHistory, or has a reason not to be.
func TestHistoryRequestsNameEveryOperation(t *testing.T) {
	t.Parallel()
	measured := map[string]bool{}
	for _, request := range new(historyRig).requests(&historyPatient{}) {
		measured[request.operation()] = true
	}
	excused := maps.Clone(withoutHistory)
	for _, name := range coreServices {
		policy := api.Rules()[name]
		if len(policy) == 0 {
			t.Errorf("%s has no operations", name)
		}
		for _, rule := range policy {
			if _, isExcused := excused[rule.Operation]; isExcused == measured[rule.Operation] {
				t.Errorf("%s must be in exactly one of historyRig.requests and withoutHistory", rule.Operation)
			}
			delete(excused, rule.Operation)
		}
	}
	for operation := range excused {
		t.Errorf("withoutHistory has the unknown operation %s", operation)
	}
}

// costs sends all requests about a patient, and returns the cost of each.
func (r *historyRig) costs(p *historyPatient) (costs []readCost) {
	for _, request := range r.requests(p) {
		r.takeCost()
		w := request.send()
		costs = append(costs, r.takeCost())
		switch {
		case w == nil && r.Table().ShardByID(1).Local() == nil:
			costs[len(costs)-1] = readCost{}
		case w != nil && w.Code != request.status:
			r.t.Errorf("%s: status %d, want %d: %.500s", request.name, w.Code, request.status, w.Body)
		}
		if request.then != nil {
			request.then()
		}
	}
	return costs
}

// A request reads and fetches no more records for a patient with a long past than for a new one with the same answer.
func TestRequestsDoNotGrowWithHistory(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		c := newHistoryCluster(t, 1)
		c.awaitBackfills()
		near, far := c.rigs()
		near.seed()
		small := near.newPatient(firstVisitor, history{versions: 1})
		large := near.newPatient(regular, history{prescriptions: 6, summaries: 6, pointers: 6, versions: 6})
		for _, r := range []*historyRig{near, far} {
			want, got := r.costs(small), r.costs(large)
			for i, request := range r.requests(large) {
				t.Logf("%s, replica %v: %+v, and %+v without a past", request.name, r == near, got[i], want[i])
				// A purge reads one record beyond its last, if there is one.
				if request.status == 0 {
					want[i].records, want[i].bytes = want[i].records+1, 2*want[i].bytes
				}
				if got[i].records > want[i].records || got[i].bytes > want[i].bytes*5/4 {
					t.Errorf("%s grows with history", request.name)
				}
				if got[i].calls > request.calls {
					t.Errorf("%s made %d reads that its hints do not list, want %d", request.name, got[i].calls, request.calls)
				}
			}
		}
	})
}

// stripPostings removes from a patient's records the postings that release 0.4 did not write.
func (r *historyRig) stripPostings(number string) {
	r.change(number, func(reader record.Reader) (m record.Mutation, _ error) {
		view := reader.(*cluster.View)
		for _, table := range []record.Table{record.Demographics, record.Pointers, record.Prescriptions} {
			for rec, err := range view.Scan(record.Subject(number), table) {
				if err != nil {
					return m, err
				}
				document, postings, _, err := view.State().SearchRecord(rec.Key)
				if err != nil {
					return m, err
				}
				postings = slices.DeleteFunc(postings, func(p record.Posting) bool {
					return p.Field == record.FieldLabels || p.Field == record.FieldConcealed
				})
				m.Writes = append(m.Writes, record.Write{Key: rec.Key, Version: rec.Version, Reindexes: rec.Index,
					Attributes: rec.Attributes, Body: rec.Body, Document: document, Postings: postings})
			}
		}
		return m, nil
	})
}

// The records of release 0.4 give the same responses before, during and after their backfills, and are then found without
// reading the others.
func TestHistoryOfRelease4(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		c := newHistoryCluster(t, 1, func(config *cluster.Config) {
			for i := range config.Backfills { // they wait until n2 is upgraded
				config.Backfills[i].Since = versions.Newest
			}
			if config.NodeID == "n2" {
				config.MaxVersion = versions.Oldest
			}
		})
		near, far := c.rigs()
		near.seed()
		p := near.newPatient(regular, history{prescriptions: 8, summaries: 8, pointers: 8})
		near.expect(near.order(p), 200)
		near.create("user:clinician", producer, emergencyPointer(p.number))
		near.change(string(mailboxes.RegistrySubject("B86016A")), practiceMailbox("B86016A"))
		near.load(firstVisitor.plain())
		for _, number := range []string{p.number, firstVisitor.number} {
			near.expect(near.ask("patient-access:"+number, "POST", gpTasks, gpApplication(number, "B86016")), 201)
		}
		near.load(firstVisitor.line("R", "", ""))

		read := func(r *historyRig) (bodies []string, most int) {
			for _, request := range []func() recorded{
				func() recorded { return r.track(eps + "/Task?patient:identifier=" + p.number) },
				func() recorded { return r.ownPrescriptions(p) },
				func() recorded { return r.summary(p.number) },
				func() recorded { return r.ask(newGP, "GET", gpTasks+ofOwner+"B86016", "") },
				func() recorded {
					return r.get(consumer + "?subject:identifier=" + identified + p.number + "&type=" + emergencyPlan)
				},
			} {
				r.takeCost()
				bodies = append(bodies, uuidOrTime.ReplaceAllString(r.expect(request(), 200, "total", "1").Raw, "*"))
				most = max(most, r.takeCost().records)
			}
			return bodies, most
		}
		want, _ := read(near)
		check := func(when string, flat bool) {
			for _, r := range []*historyRig{near, far} {
				got, most := read(r)
				if !slices.Equal(got, want) || (most < 9) != flat {
					t.Errorf("%s, replica %v: up to %d records for\n%s\nwant\n%s", when, r == near, most, got, want)
				}
			}
		}
		near.stripPostings(p.number)
		near.stripPostings(firstVisitor.number)
		check("before the backfills", false)

		c.nodes[1] = clustertest.Upgrade(t, c.nodes[1], c.nodes[0], c.configure)
		c.awaitBackfills()
		clustertest.Until(t, "the cluster has its version", func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *cluster.Node) bool { return !n.Writes(versions.Newest) })
		})
		near, far = c.rigs()
		check("after the upgrade", true)
		clustertest.Split(t, c.nodes[0], 1)
		check("after a split", true)
	})
}
