package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// The size of BenchmarkOutboxUnderKills. Each organisation receives one event in killSelectivity.
const (
	killOrganisations = 200
	killSelectivity   = 100
	killPeople        = 10_000
	killClients       = 64
)

// selective matches each organisation to one event in a hundred.
func selective(v record.Reader, e jobapi.Event) (out []jobapi.Delivery, err error) {
	var text string
	var number int
	if _, err := fmt.Sscanf(string(e.Body), "%s %d", &text, &number); err != nil {
		return nil, err
	}
	line := fmt.Appendf(nil, "%s %s", string(e.Subject), text)
	for o := number % killSelectivity; o < killOrganisations; o += killSelectivity {
		out = append(out, jobapi.Delivery{To: record.Subject(fmt.Sprint("org/", o)), Body: line})
	}
	return append(out, jobapi.Delivery{To: "own/" + e.Subject, Body: line}), nil
}

// BenchmarkOutboxUnderKills updates patients while the nodes are killed and restarted in turn, and then checks every
// mailbox.
//
//	go test ./cluster/e2e -run '^$' -bench BenchmarkOutboxUnderKills -benchtime 1x -changes 100000
func BenchmarkOutboxUnderKills(b *testing.B) {
	dir := b.TempDir()
	var configs []cluster.Config
	p := NewMail()
	nodes := StartCluster(b, 3, func(c *cluster.Config) {
		c.Outbox = &jobapi.Outbox{Match: selective, Deliver: p.Deliver}
		c.Dir, c.Shards = filepath.Join(dir, c.NodeID), 3
		configs = append(configs, *c)
	})
	slices.SortFunc(configs, func(a, b cluster.Config) int { return strings.Compare(a.NodeID, b.NodeID) })
	var at [3]killable
	for i, n := range nodes {
		at[i].Node = n
	}
	began, done := time.Now(), make(chan struct{})
	go func() {
		changeAll(b, &at)
		close(done)
	}()
	kills := 0
	for over := false; !over; {
		select {
		case <-done:
			over = true
		case <-time.After(5 * time.Second):
			victim := kills % 3
			at[victim].killAndStart(b, configs[victim], at[(victim+1)%3].Node)
			kills++
		}
	}
	b.ReportMetric(float64(*changesMade)/time.Since(began).Seconds(), "changes/s")
	n := at[0].Node
	if err := n.Jobs().WaitDelivered(b.Context()); err != nil {
		b.Fatal(err)
	}
	count := checkAll(b, n)
	b.ReportMetric(float64(kills), "kills")
	b.ReportMetric(float64(count), "deliveries")
	for i := range at {
		_ = at[i].Close()
	}
}

// killable is a node that can be killed and restarted while clients use it.
type killable struct {
	*cluster.Node
	calls sync.RWMutex
}

func (k *killable) decide(b *testing.B, subject record.Subject, id record.RequestID, rule base.TxnFunc) (base.TxnResult, error) {
	k.calls.RLock()
	defer k.calls.RUnlock()
	return k.Update(b.Context(), subject, id, rule)
}

// killAndStart disconnects and restarts the node. It lets requests in progress fail before closing the stores, because
// they would not survive a real crash.
func (k *killable) killAndStart(b *testing.B, config cluster.Config, other *cluster.Node) {
	_ = k.Control().Connections.Transport.Close()
	k.calls.Lock()
	defer k.calls.Unlock()
	_ = k.Close()
	k.Node = startAgain(b, config, other)
	AwaitReady(b, k.Node)
}

// changeAll performs the updates. One client updates each patient, in order.
func changeAll(b *testing.B, at *[3]killable) {
	var changing sync.WaitGroup
	for client := range killClients {
		changing.Go(func() {
			for i := range *changesMade {
				if person := i % killPeople; person%killClients == client {
					changeOnce(b, at, record.Subject(fmt.Sprint("s", person)), i/killPeople, i)
				}
			}
		})
	}
	changing.Wait()
}

// changeOnce retries an update until it is acknowledged.
func changeOnce(b *testing.B, at *[3]killable, subject record.Subject, event, number int) {
	id := record.RequestID{2}
	copy(id[1:], fmt.Sprint(number))
	body := fmt.Appendf(nil, "e%d %d", event, number)
	for try := number; b.Context().Err() == nil; try++ {
		_, err := at[try%3].decide(b, subject, id, func(v record.Reader) (record.Mutation, error) {
			m, err := Put(subject, "ann", "leeds")(v)
			m.Events = []record.Event{{Type: "changed", Subject: subject, Body: body}}
			m.Request, m.Outcome = id, record.Outcome{Status: 200, Subject: subject}
			return m, err
		})
		if err == nil {
			return
		}
		<-time.After(20 * time.Millisecond)
	}
}

// checkAll compares the mailboxes with the updates, allowing time for queued deliveries.
func checkAll(b *testing.B, n *cluster.Node) (deliveries int) {
	b.Helper()
	want := map[string][]string{}
	for i := range *changesMade {
		subject := fmt.Sprint("s", i%killPeople)
		line := fmt.Sprintf("%s e%d", subject, i/killPeople)
		want["own/"+subject] = append(want["own/"+subject], line)
		for o := i % killSelectivity; o < killOrganisations; o += killSelectivity {
			want[fmt.Sprint("org/", o)] = append(want[fmt.Sprint("org/", o)], line)
		}
	}
	for mailbox, lines := range want {
		Until(b, mailbox, func() bool { return len(Inbox(b, n, record.Subject(mailbox))) >= len(lines) })
		checkInbox(b, mailbox, Inbox(b, n, record.Subject(mailbox)), lines)
		deliveries += len(lines)
	}
	return deliveries
}
