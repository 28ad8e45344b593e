package centres

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/bench/call"
	"vertebra/bench/prescribing"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// The limits of a request with one commit and with two. With local reads everywhere, a commit cannot take under 60 ms.
const oneCommit, twoCommits = 66 * time.Millisecond, 130 * time.Millisecond

// mailboxToken returns the header of an application whose token opens a mailbox.
func (c *clients) mailboxToken(m call.Mailbox) http.Header {
	jwk, _ := access.PublicJWK(&c.key.PublicKey)
	scopes := []string{access.MailboxScopePrefix + m.ID}
	change := access.ClientChange{APIKey: "collector", Scopes: &scopes, AddKeys: []json.RawMessage{jwk}}
	clustertest.NoError(c.t, c.nodes[0].administer(c.t.Context(), http.MethodPost, "applications", change))
	header := c.newToken(c.nodes[0], change.APIKey)
	clustertest.Pause(c.t, time.Second) // it reaches every node
	return header
}

// keepBusy sends letters to a mailbox from every data centre, so that one is always in flight, until stop is called.
func (d *detourCluster) keepBusy(from, to call.Mailbox) (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	for i := range 3 * centres {
		running.Go(func() {
			clustertest.ThinkTime(d.t, oneCommit)
			for ctx.Err() == nil {
				sendLetter(d.nodes[i%len(d.nodes)], from, to)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func letterPath(m call.Mailbox, id string) string { return "/messageexchange/" + m.ID + "/inbox/" + id }

func acknowledgement(m call.Mailbox, id string, token http.Header) call.Request {
	return call.Request{Method: http.MethodPut, Path: letterPath(m, id) + "/status/acknowledged", Header: token}
}

func TestRoundTripsOfWrites(t *testing.T) {
	for count := centres; count <= testenv.Size(centres, 3*centres); count *= 3 {
		clustertest.RunSimulated(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			d := startDetours(t, count)
			from, hub := d.addMailbox("SENDER"), d.addMailbox("HUB")
			token := d.mailboxToken(hub)
			defer d.keepBusy(from, hub)()
			took := map[string][]time.Duration{}
			for i, n := range d.nodes {
				measure := func(name string, limit time.Duration, request func()) {
					clustertest.Pause(t, stepGap)
					began := time.Now()
					request()
					elapsed := time.Since(began)
					took[name] = append(took[name], elapsed.Round(time.Millisecond))
					if elapsed > limit {
						t.Errorf("%s through %s takes %v, want at most %v", name, n.Config().NodeID, elapsed, limit)
					}
				}
				measure("a PATCH", oneCommit, func() { d.send(n, kindPatch, genderPatch(d.patched[i], 0), http.StatusOK) })
				_, id := sendLetter(n, from, hub)
				measure("a signed listing", oneCommit, func() {
					list := call.Request{Method: http.MethodGet, Path: "/messageexchange/HUB/inbox?max_results=5000", Header: hub.AuthHeader()}
					listed := gjson.GetBytes(d.send(n, kindPoll, list, http.StatusOK), "messages").Array()
					if !slices.ContainsFunc(listed, func(m gjson.Result) bool { return m.Str == id }) {
						t.Error("the listing lacks an accepted letter")
					}
				})
				measure("a download and its acknowledgement", oneCommit, func() {
					d.send(n, "download", call.Request{Method: http.MethodGet, Path: letterPath(hub, id), Header: token}, http.StatusOK)
					d.send(n, "acknowledgement", acknowledgement(hub, id, token), http.StatusOK)
				})
				p := prescription(i)
				measure("an order", twoCommits, func() { d.order(n, p) })
				measure("a nominated release", twoCommits, func() {
					d.post(n, kindNominated, prescribing.ReleasePath, prescribing.Collect(uuid.NewString(), p.Pharmacy))
				})
			}
			t.Log(took)
		})
	}
}

// A download waits for no other message, but must wait for a write of its own, which dc3 learns last.
func TestADownloadRacesAWriteOfItsMessage(t *testing.T) {
	for _, count := range []int{centres, 2 * centres} {
		clustertest.RunSimulated(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			d := startDetours(t, count)
			from, hub := d.addMailbox("SENDER"), d.addMailbox("HUB")
			token := d.mailboxToken(hub)
			defer d.keepBusy(from, hub)()
			download := func(n *node, id string) int {
				req, resp := httptest.NewRequest(http.MethodGet, baseURL+letterPath(hub, id), nil), httptest.NewRecorder()
				req.Header = token.Clone()
				n.web.ServeHTTP(resp, req)
				return resp.Code
			}
			for _, writer := range d.nodes {
				for _, reader := range d.nodesIn((writer.centre + 2) % centres) {
					_, id := sendLetter(writer, from, hub)
					if status := download(reader, id); status != http.StatusOK {
						t.Errorf("a letter that was just accepted gives status %d", status)
					}
					d.send(writer, "acknowledgement", acknowledgement(hub, id, token), http.StatusOK)
					if status := download(reader, id); status != http.StatusGone {
						t.Errorf("a letter that was just acknowledged gives status %d", status)
					}
				}
			}
		})
	}
}
