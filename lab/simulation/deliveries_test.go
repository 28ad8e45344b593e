package simulation

import (
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/workloads"
)

// deliveries is a workload in which two mailboxes subscribe to a practice's patients, and a third sends messages to
// both. One recipient polls continuously, and the other only at the end. Each must get every change and message once,
// in order per patient or sender.
type deliveries struct {
	mu sync.Mutex
	// Sent counts the acknowledged changes per patient, and messages per mailbox.
	Sent map[string]int
	// Got holds each mailbox's arrivals, in order.
	Got map[string][]workloads.Arrival
}

const (
	practice         = "P00001"
	eager, late      = "EAGER", "LATE" // the recipients
	sender           = "SENDER"
	subscribedPeople = 6
)

func mailbox(id string) call.Mailbox { return call.Mailbox{ID: id, Password: "password", Key: "key"} }

func (d *deliveries) work(w *world, ready func()) {
	d.Sent, d.Got = map[string]int{}, map[string][]workloads.Arrival{}
	c := w.client("subscriber", http.Header{})
	defer c.Close()
	for _, id := range []string{eager, late, sender} {
		c.openMailbox(id)
	}
	for _, id := range []string{eager, late} {
		c.subscribe(id, practice)
	}
	var senders sync.WaitGroup
	for i := range subscribedPeople {
		p := patient{Place: firstSubscribed + i}
		c.load(p.resource(practice))
		senders.Go(func() { d.change(w, p) })
	}
	senders.Go(func() { d.write(w) })
	ready()
	for c.rest(15 * time.Second) {
		d.fetch(c, eager)
	}
	senders.Wait()
	for _, id := range []string{eager, late} {
		c.until("all deliveries to "+id, func(*machine) error {
			d.fetch(c, id)
			if len(d.Got[id]) < d.due(id) {
				return fmt.Errorf("%d of %d have come", len(d.Got[id]), d.due(id))
			}
			return nil
		})
	}
}

// openMailbox registers a mailbox.
func (c *client) openMailbox(id string) {
	c.expect(http.StatusOK, "a new mailbox", c.send(adminPort, workloads.CreateMailbox(mailbox(id))))
}

// subscribe subscribes a mailbox to the changes of a practice's patients.
func (c *client) subscribe(id, practice string) {
	r := workloads.Subscribe(id, workloads.ChangesAt(practice))
	c.expect(http.StatusCreated, "a subscription", c.send(httpPort, r))
}

// isFor reports whether a mailbox receives the items counted under a key of Sent: its own messages, and all changes.
func isFor(id, of string) bool { return of == id || of != eager && of != late }

// due returns the number of arrivals expected in a mailbox.
func (d *deliveries) due(id string) (count int) {
	for of, sent := range d.Sent {
		if isFor(id, of) {
			count += sent
		}
	}
	return count
}

func (d *deliveries) acknowledged(of string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Sent[of]++
}

// change changes a patient repeatedly.
func (d *deliveries) change(w *world, p patient) {
	c := w.client(fmt.Sprint("changes of ", p.Place), clinician())
	defer c.Close()
	// A change often follows at once, while the previous one's delivery may still be queued.
	for version := 1; version > 1 && c.rng.IntN(2) == 0 && w.sleepUnless(upTo(c.rng, time.Second), w.healed) || c.rest(80*time.Second); version++ {
		if !c.expect(http.StatusOK, "a change", c.send(httpPort, workloads.ChangePatient(p.number(), version))) {
			return
		}
		d.acknowledged(p.number())
	}
}

// write sends messages.
func (d *deliveries) write(w *world) {
	c := w.client("letters", http.Header{})
	defer c.Close()
	for sent := map[string]int{}; c.rest(30 * time.Second); {
		to := oneOf(c.rng, eager, late)
		sent[to]++
		r := post("/messageexchange/"+sender+"/outbox", `{"letter":%d}`, sent[to])
		r.Header = http.Header{"Mex-To": {to}, "Mex-Workflowid": {"SIM"}}
		if !c.expect(http.StatusAccepted, "a letter", c.asOwner(sender, r)) {
			return
		}
		d.acknowledged(to)
	}
}

// fetch empties a mailbox and records the arrivals.
func (d *deliveries) fetch(c *client, id string) {
	c.empty(id, func(message []byte) {
		got := workloads.Arrival{Of: id, Nth: int(gjson.GetBytes(message, "letter").Int())}
		if got.Nth == 0 {
			got = workloads.ArrivalOf(message)
		}
		d.Got[id] = append(d.Got[id], got)
	})
}

// empty downloads and acknowledges the messages that a mailbox lists, in their order.
func (c *client) empty(id string, take func(message []byte)) {
	inbox := "/messageexchange/" + id + "/inbox"
	listed := c.asOwner(id, call.New(http.MethodGet, inbox+"?max_results=5000"))
	c.expect(http.StatusOK, "a list", listed)
	for _, message := range gjson.GetBytes(listed.Body, "messages").Array() {
		a := c.asOwner(id, call.New(http.MethodGet, inbox+"/"+message.Str))
		if a.Status == http.StatusGone && id == officeMailbox { // only the back office restricts patients
			continue
		}
		if !c.expect(http.StatusOK, "a download", a) {
			return
		}
		take(a.Body)
		c.expect(http.StatusOK, "an acknowledgement", c.asOwner(id, call.New(http.MethodPut, inbox+"/"+message.Str+"/status/acknowledged")))
	}
}

// asOwner sends a request as a mailbox's owner, with a new signature for each attempt.
func (c *client) asOwner(id string, r call.Request) (a call.Response) {
	c.until(r.Method+" of a mailbox", func(m *machine) (err error) {
		maps.Copy(r.Header, mailbox(id).AuthHeader())
		a, err = c.try(m, httpPort, r)
		return err
	})
	return a
}

func (d *deliveries) check(v *verdict) {
	for _, id := range []string{eager, late} {
		sent := maps.Clone(d.Sent)
		maps.DeleteFunc(sent, func(of string, _ int) bool { return !isFor(id, of) })
		v.checked += len(d.Got[id])
		for _, finding := range workloads.CheckArrivals(sent, d.Got[id]) {
			v.report("not once and in order", "%s: %s", id, finding)
		}
	}
}
