package centres

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/services/mailboxes"
	"vertebra/bench/call"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/lab/testenv"
)

func (c *clients) addMailbox(id string) call.Mailbox {
	const secret = "a secret that is long enough"
	m := mailboxes.Mailbox{ID: id, ODS: "A83008", Password: secret, SharedKey: secret}
	clustertest.NoError(c.t, c.nodes[1].administer(c.t.Context(), http.MethodPost, "mailboxes", m))
	return call.Mailbox{ID: id, Password: secret, Key: secret}
}

// sendLetter returns the status and the ID of a new message.
func sendLetter(n *node, from, to call.Mailbox) (status int, id string) {
	req := httptest.NewRequest(http.MethodPost, baseURL+"/messageexchange/"+from.ID+"/outbox", strings.NewReader("a letter"))
	req.Header = from.AuthHeader()
	req.Header.Set("Accept", "application/vnd.mesh.v2+json")
	req.Header.Set("Mex-To", to.ID)
	req.Header.Set("Mex-WorkflowID", "LETTERS")
	resp := httptest.NewRecorder()
	n.web.ServeHTTP(resp, req)
	return resp.Code, gjson.Get(resp.Body.String(), "message_id").Str
}

// inbox pages through an inbox, and counts each message.
func (c *clients) inbox(n *node, m call.Mailbox) map[string]int {
	listed := map[string]int{}
	for path := "/messageexchange/" + m.ID + "/inbox?max_results=50"; path != ""; {
		header := m.AuthHeader()
		header.Set("Accept", "application/vnd.mesh.v2+json")
		body := c.send(n, kindPoll, call.Request{Method: http.MethodGet, Path: path, Header: header}, http.StatusOK)
		for _, id := range gjson.GetBytes(body, "messages").Array() {
			listed[id.Str]++
		}
		path = gjson.GetBytes(body, "links.next").Str
	}
	return listed
}

func TestBusyMailboxLosesNothingInAFailoverOrSplit(t *testing.T) {
	testenv.RequireLong(t)
	clustertest.Simulate(t, func(t *testing.T) {
		d := startDetours(t, centres)
		from, hub := d.addMailbox("SENDER"), d.addMailbox("HUB")
		var accepted sync.Map
		expectListed := func() (extra int) {
			before := maps.Collect(accepted.Range)
			listed := d.inbox(d.nodes[2], hub)
			for id := range before {
				if listed[id.(string)] != 1 {
					d.fail(kindPoll, "an accepted message is listed %d times", listed[id.(string)])
				}
			}
			return len(listed) - len(before)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var running sync.WaitGroup
		for i := range 32 {
			running.Go(func() {
				for ctx.Err() == nil {
					status, id := sendLetter(d.nodes[1+i%2], from, hub)
					if status != http.StatusAccepted {
						d.fail("letter", "status %d", status)
						return
					}
					accepted.Store(id, true)
				}
			})
		}
		running.Go(func() {
			for ctx.Err() == nil && !t.Failed() {
				expectListed()
			}
		})
		clustertest.Pause(t, 2*time.Second)
		if sent := len(maps.Collect(accepted.Range)); sent < 200 {
			t.Errorf("the mailbox takes %d letters in two seconds", sent)
		}
		clustertest.Split(t, d.nodes[1].Node, placement.ShardID(d.nodes[1].Shard(mailboxes.Subject(hub.ID))))
		d.leadFrom(0)
		d.degrade(0, cut, 2*time.Second)
		stop()
		running.Wait()
		if extra := expectListed(); extra != 0 {
			t.Errorf("the inbox has %d more messages than were accepted", extra)
		}
	})
}

func TestFloodedMailboxLeavesPermitsForOthers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		d := startDetours(t, centres)
		var all []call.Mailbox
		for i := range 10 {
			all = append(all, d.addMailbox(fmt.Sprint("BOX", i)))
		}
		const offered = 1200
		var accepted atomic.Int64
		var running sync.WaitGroup
		for i := range offered {
			clustertest.Pause(t, 800*time.Microsecond)
			running.Go(func() {
				if i%40 != 0 {
					if status, _ := sendLetter(d.nodes[2], all[3+i%7], all[0]); status == http.StatusAccepted {
						accepted.Add(1)
					}
				} else if status, _ := sendLetter(d.nodes[2], all[1], all[2]); status != http.StatusAccepted {
					d.fail("letter", "another sender gets %d", status)
				}
			})
		}
		running.Wait()
		if n := accepted.Load(); n < 100 || n > offered/3 {
			t.Errorf("the flooded mailbox has taken %d of %d letters", n, offered)
		}
	})
}
