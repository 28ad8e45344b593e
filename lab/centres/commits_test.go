package centres

import (
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
)

// commitsOfExamples returns the number of commits, one after another, that each example of the core services waits for.
// An operation needs fewer if its records happen to share a shard.
func commitsOfExamples() map[string]int {
	return map[string]int{
		// Demographics.
		"read-patient": 0, "read-related": 0, "read-coverage": 0, "match-patient": 0, "search-patients": 0,
		"search-patients-fuzzy": 0, "search-patients-by-number": 0, "search-patients-by-form": 0,
		"patch-patient": 1, "replace-coverage": 1, "create-patient": 2, "register-birth": 2,
		// Pointers.
		"read-pointer": 0, "read-own-pointer": 0, "count-pointers": 0, "search-pointers": 0, "search-pointers-by-body": 0,
		"search-own-pointers": 0, "search-own-pointers-by-body": 0, "list-own-pointers": 0,
		"create-pointer": 1, "upsert-pointer": 2, "update-pointer": 1, "delete-pointer": 2,
		// Summaries.
		"find-summary": 0, "get-summary": 0, "upload-summary": 1, "raise-alert": 1, "set-permission": 1,
		// Prescriptions.
		"describe-tracker": 0, "describe-prescriptions": 0, "prepare-order": 0, "validate-order": 0, "verify-signature": 0,
		"track-prescriptions": 0, "find-prescriptions": 0, "view-prescription": 0,
		"order": 2, "release": 1, "return": 1, "release-again": 1, "release-unattended": 1, "update-status": 1,
		"dispense": 1, "claim": 1,
		// Events.
		"list-event-types": 0, "list-signals": 0, "read-signals": 0, "read-subscription": 0,
		"subscribe-signals": 1, "replace-signals": 1, "unsubscribe-signals": 1, "publish-signal": 1,
		"create-subscription": 1, "delete-subscription": 1, "publish-message": 1,
		"check-list": 0, "add-to-list": 2, "remove-from-list": 1, "delete-list": 1,
		// Mailboxes, with a token. The message has two chunks.
		"handshake": 0, "lookup": 0, "search-workflow": 0, "list-inbox": 0, "count-inbox": 0, "track": 0,
		"track-local-id": 0, "download": 0, "download-chunk": 0,
		"send": 5, "send-chunk": 3, "acknowledge": 1,
	}
}

// commitTime is about the time of one commit for a client in dc3, when dc1 leads.
const commitTime = 62 * time.Millisecond

// TestCommitsOfCoreOperations sends every operation of the five core services from the farthest data centre, and counts
// the commits in its duration. It then cuts off the leaders' data centre, which must delay no service's main read.
func TestCommitsOfCoreOperations(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		e, want := startExamples(t), commitsOfExamples()
		far := e.nodes[centres-1]
		all := e.examples(func(name string) bool {
			_, listed := want[name]
			return listed
		})
		if len(all) != len(want) {
			t.Errorf("only %d of the %d rows name an example", len(all), len(want))
		}
		for _, x := range all {
			e.request(x) // obtains its token
		}
		e.leaseEverything()
		for _, x := range all {
			clustertest.Pause(t, 2*commitTime) // the last write becomes visible everywhere
			resp, took := e.sendExample(far, x, e.request(x))
			e.remember(x, resp)
			expectCommits(t, x.name, took, want[x.name])
		}
		expectEveryOperation(t, far)

		list := e.examples(func(name string) bool { return name == "list-inbox" })[0]
		req := e.request(list)
		secrets := mailboxes.Mailbox{ID: "X26ABC2", Password: "password", SharedKey: "TestKey"}
		req.Header.Set("Authorization", mailboxes.Sign(secrets, uuid.NewString(), "0", time.Now()))
		_, took := e.sendExample(far, list, req)
		expectCommits(t, "a signed list-inbox", took, 1)

		e.expectMainReadsWithoutLeaders()
	})
}

func expectCommits(t *testing.T, name string, took time.Duration, want int) {
	t.Helper()
	commits := int(math.Round(float64(took) / float64(commitTime)))
	if took > localTime {
		commits = max(commits, 1)
	}
	if commits > want {
		t.Errorf("%s takes %v, which is %d commits; want at most %d", name, took, commits, want)
	}
}

// expectEveryOperation fails for each operation of the core services that the node has not served.
func expectEveryOperation(t *testing.T, n *node) {
	families, err := n.metrics.Gather()
	clustertest.NoError(t, err)
	served := map[string]bool{}
	for _, family := range families {
		if family.GetName() != "vertebra_api_requests_total" {
			continue
		}
		for _, metric := range family.GetMetric() {
			labels := map[string]string{}
			for _, label := range metric.GetLabel() {
				labels[label.GetName()] = label.GetValue()
			}
			if metric.GetCounter().GetValue() > 0 {
				served[labels["service"]+"/"+labels["operation"]] = true
			}
		}
	}
	rules := api.Rules()
	for _, service := range []string{"demographics", "pointers", "summaries", "prescriptions", "events", "mailboxes"} {
		if len(rules[service]) == 0 {
			t.Errorf("there is no service %s", service)
		}
		for _, rule := range rules[service] {
			if name := service + "/" + rule.Operation; !served[name] {
				t.Errorf("%s has no row in commitsOfExamples", name)
			}
		}
	}
}

// mainReads returns the main read of each core service.
func (e *exampleCluster) mainReads() []example {
	names := []string{"read-patient", "search-pointers", "get-summary", "track-prescriptions", "list-inbox"}
	return e.examples(func(name string) bool { return slices.Contains(names, name) })
}

// leaseEverything searches on every node until all replicas have leases.
func (e *exampleCluster) leaseEverything() {
	search := e.examples(func(name string) bool { return name == "search-patients" })[0]
	clustertest.Until(e.t, "every replica has a lease", func() bool {
		leased := true
		for _, n := range e.nodes {
			e.sendExample(n, search, e.request(search))
			for _, s := range n.Table().Shards() {
				leased = leased && s.Local().Lease.IsValid()
			}
		}
		return leased
	})
}

// expectMainReadsWithoutLeaders sends the main reads to the other data centres while dc1 is cut off.
func (e *exampleCluster) expectMainReadsWithoutLeaders() {
	// A rare read may wait for a write in flight, but none for an election.
	const outage, mostWaits = 3 * time.Second, 2
	e.leaseEverything()
	reads, until := e.mainReads(), time.Now().Add(shard.RefreshInterval+outage)
	var running sync.WaitGroup
	defer running.Wait()
	for _, n := range e.nodes[1:] {
		running.Go(func() {
			sent, waited := 0, 0
			for time.Now().Before(until) && !e.t.Failed() {
				for _, x := range reads {
					_, took := e.sendExample(n, x, e.request(x))
					expectCommits(e.t, x.name+" without dc1", took, 1)
					sent++
					if took > localTime {
						waited++
					}
				}
				clustertest.Pause(e.t, 100*time.Millisecond)
			}
			if waited > mostWaits {
				e.t.Errorf("%d of %d reads in dc%d wait for another data centre", waited, sent, n.centre+1)
			}
		})
	}
	clustertest.Pause(e.t, shard.RefreshInterval)
	e.degrade(0, cut, outage)
}
