package scenarios

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/faults"
)

// inbox reads a mailbox as its owner, through any running node.
type inbox struct {
	lab    *faults.Lab
	reader faults.Client
	id     string
}

// await returns the messages in order, once the expected number has arrived or the deadline has passed.
func (in inbox) await(ctx context.Context, expected int, until time.Time) ([][]byte, error) {
	var ids []string
	for {
		var err error
		if ids, err = in.list(ctx); err != nil && time.Now().After(until) {
			return nil, err
		}
		if err == nil && (len(ids) >= expected || time.Now().After(until)) {
			break
		}
		if err := faults.Sleep(ctx, 200*time.Millisecond); err != nil {
			return nil, err
		}
	}
	bodies := make([][]byte, len(ids))
	var readers errgroup.Group
	readers.SetLimit(8)
	for k, id := range ids {
		readers.Go(func() (err error) {
			for range 50 {
				if bodies[k], err = in.get(ctx, "/messageexchange/"+in.id+"/inbox/"+id); err == nil || faults.Sleep(ctx, 100*time.Millisecond) != nil {
					break
				}
			}
			return err
		})
	}
	return bodies, readers.Wait()
}

// list returns the IDs of all waiting messages, in order.
func (in inbox) list(ctx context.Context) (ids []string, err error) {
	next := "/messageexchange/" + in.id + "/inbox?max_results=5000"
	for next != "" {
		body, err := in.get(ctx, next)
		if err != nil {
			return nil, err
		}
		for _, id := range gjson.GetBytes(body, "messages").Array() {
			ids = append(ids, id.Str)
		}
		next = gjson.GetBytes(body, "links.next").Str
		if at, err := url.Parse(next); err == nil && next != "" {
			next = at.RequestURI()
		}
	}
	return ids, nil
}

func (in inbox) get(ctx context.Context, path string) ([]byte, error) {
	r := call.New(http.MethodGet, path)
	r.Header = mailboxOf(in.id).AuthHeader()
	a, err := in.reader.SendTo(ctx, in.lab.RunningNode(rand.IntN(len(in.lab.Nodes))), r)
	if err == nil && a.Status != http.StatusOK {
		err = fmt.Errorf("faults: a mailbox got status %d", a.Status)
	}
	return a.Body, err
}

// mailboxOf returns a mailbox with the fixed test credentials.
func mailboxOf(id string) call.Mailbox { return call.Mailbox{ID: id, Password: "password", Key: "key"} }
