package deploy

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestRunbookRehearsal takes its commands from the runbook. On separate hosts with strict access, it starts a cluster,
// loses a data centre, gets it back, loses two, recovers, and grows back to three. A client writes throughout, and every
// write that the runbook says survives must be found.
func TestRunbookRehearsal(t *testing.T) {
	needTools(t, "wirefilter", "dpipe", "vde_plug")
	isolate(t, func() string { return programPath(t) }, func(program string) {
		r := &rehearsal{machines: newMachines(t, program)}
		centreLost := runbookBlocks(t, "A data centre is lost", 3)
		majorityLost := runbookBlocks(t, "The majority is lost", 3)
		r.startCluster()

		var heal func()
		r.whileWriting("n1", func() {
			heal = r.network.cutOff(2)
			r.nodes["n3"].Kill()
			r.follow(centreLost[0])
		})
		r.findAll(time.Now(), "n1", "n2")
		r.whileWriting("n2", func() {
			heal()
			r.follow(centreLost[1])
		})
		r.findAll(time.Now(), "n1", "n2", "n3")

		// The two data centres acknowledge writes that the survivor lacks, and are then lost.
		token, served := r.token("n1"), r.newestBefore(time.Now())
		r.whileWriting("n2", func() {
			for _, number := range r.numbers {
				r.find("n1", token, number, time.Now())
			}
			heal = r.network.cutOff(0)
		})
		r.nodes["n2"].Kill()
		r.nodes["n3"].Kill()
		r.follow(centreLost[2])
		_, err := r.read("n1", token, r.numbers[0], "Cache-Control: max-age=3600")
		check(t, err)
		if _, err := r.read("n1", token, r.numbers[0]); err == nil {
			t.Error("a node without a majority served a linearizable read")
		}

		check(t, r.nodes["n1"].Signal(syscall.SIGTERM))
		r.nodes["n1"].wait(t)
		completeTo := r.completeTo(r.follow(majorityLost[0]))
		r.follow(majorityLost[1])
		r.findRecovered(completeTo, served)

		heal()
		r.serve("n3") // on its old directory, against the runbook's advice
		check(t, r.nodes["n3"].AwaitExit(hangTimeout))
		if !strings.Contains(r.nodes["n3"].output(), "recovered without it") {
			t.Error("a lost node that returns does not say why it exits")
		}
		r.whileWriting("n1", func() { r.follow(majorityLost[2]) })
		r.findAll(time.Now(), "n1", "n2", "n3")
	})
}

// rehearsal is a cluster with a client, which writes in rounds. Each round gives every patient a new email address.
type rehearsal struct {
	*machines
	client  *http.Client
	numbers []string
	shards  map[string]string // by NHS number
	// round is the last round that was begun. It belongs to the writer while one runs.
	round int

	mu           sync.Mutex
	acknowledged map[int]time.Time // by round
}

// startCluster follows the section on the first cluster, and registers the client.
func (r *rehearsal) startCluster() {
	r.numbers, r.round = writePatients(r.t, r.dir+"/people.ndjson", 24), 1
	for _, block := range runbookBlocks(r.t, "First cluster", 4) {
		r.follow(block)
	}
	r.acknowledged, r.shards = map[int]time.Time{1: time.Now()}, map[string]string{}
	for _, number := range r.numbers {
		explained := r.must("echo " + number + " | vertebra cluster explain")
		r.shards[number] = regexp.MustCompile(`shard (\d+)`).FindStringSubmatch(explained)[1]
	}
	r.must("vertebra access app clinic --organisation A83008 --scope vertebra:load " +
		"--scope urn:nhsd:apim:app:level3:personal-demographics-service")
	r.must("vertebra access key new clinic clinic.key")
	r.client = clientAs(r.t, r.dir+"/certs", "gateway")
	r.client.Timeout = 10 * time.Second
}

// credentials returns the flags with which a command signs in at a node.
func credentials(node string) string {
	return "--certs certs --key clinic.key --url https://" + node + ".vertebra.example:8080"
}

// token signs in at a node.
func (r *rehearsal) token(node string) (token string) {
	r.nodes[node].await(r.t, node+" issues a token", func() (err error) {
		token, err = r.try(r.t.Context(), node, "vertebra access token clinic "+credentials(node))
		return err
	})
	return strings.TrimSpace(token)
}

// writeRound writes the next round through a node. A round that fails may have been written in part.
func (r *rehearsal) writeRound(ctx context.Context, node string) {
	r.round++
	const load = "sed s/%s/%s/ people.ndjson >round.ndjson && " +
		"exec vertebra load round.ndjson --grpc %s.vertebra.example:9090 --application clinic %s"
	_, err := r.try(ctx, node, fmt.Sprintf(load, emailAt(1), emailAt(r.round), node, credentials(node)))
	if err != nil {
		r.t.Log(err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acknowledged[r.round] = time.Now()
}

// newestBefore returns the last round that was acknowledged before a time.
func (r *rehearsal) newestBefore(limit time.Time) (newest int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for round, at := range r.acknowledged {
		if at.Before(limit) {
			newest = max(newest, round)
		}
	}
	return newest
}

// whileWriting runs an action while the client writes through a node. Rounds succeed both before and after it.
func (r *rehearsal) whileWriting(node string, action func()) {
	ctx, stop := context.WithCancel(r.t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		pace := time.NewTicker(500 * time.Millisecond)
		defer pace.Stop()
		for ; ctx.Err() == nil; <-pace.C {
			r.writeRound(ctx, node)
		}
	})
	awaitRounds := func() {
		before := r.newestBefore(time.Now())
		r.nodes[node].await(r.t, node+" acknowledges writes", func() error {
			if newest := r.newestBefore(time.Now()); newest < before+3 {
				return fmt.Errorf("the last round is %d", newest)
			}
			return nil
		})
	}
	awaitRounds()
	action()
	awaitRounds()
}

// read returns the round of a patient's record.
func (r *rehearsal) read(node, token, number string, headers ...string) (round int, err error) {
	url := "https://" + r.ips[node] + ":8080" + patientsPath + number
	_, body, err := send(r.client, http.MethodGet, url, "", append(headers, "Authorization: Bearer "+token)...)
	if err != nil {
		return 0, err
	}
	email := regexp.MustCompile(`version(\d+)@`).FindStringSubmatch(body)
	if email == nil {
		r.t.Fatalf("%s returned %s", node, body)
	}
	return strconv.Atoi(email[1])
}

// find checks that a node has a patient's writes that were acknowledged before a time. It returns the round that it has.
func (r *rehearsal) find(node, token, number string, before time.Time) (found int) {
	r.nodes[node].await(r.t, node+" serves the patient", func() (err error) {
		found, err = r.read(node, token, number)
		return err
	})
	if want := r.newestBefore(before); found < want {
		r.t.Errorf("%s has round %d of a patient in shard %s, but round %d must survive", node, found, r.shards[number], want)
	}
	return found
}

// findAll is like find for all patients on several nodes.
func (r *rehearsal) findAll(before time.Time, nodes ...string) {
	for _, node := range nodes {
		token := r.token(node)
		for _, number := range r.numbers {
			r.find(node, token, number, before)
		}
	}
}

// completeTo returns the column COMPLETE TO of the output of recover, by shard.
func (r *rehearsal) completeTo(output string) map[string]time.Time {
	times := map[string]time.Time{}
	for _, row := range regexp.MustCompile(`(?m)^(\d+) +\d+ +\d+ +(\S+ \S+) UTC`).FindAllStringSubmatch(output, -1) {
		at, err := time.Parse("2006-01-02 15:04:05.000", row[2])
		check(r.t, err)
		times[row[1]] = at
	}
	return times
}

// findRecovered checks that the recovered node has every write that recover promised. The promise must cover the rounds
// up to the one that the node is known to have served, and the node must lack the last, or the rehearsal would prove
// little.
func (r *rehearsal) findRecovered(completeTo map[string]time.Time, served int) {
	token := r.token("n1")
	for _, number := range r.numbers {
		promised := completeTo[r.shards[number]]
		if r.newestBefore(promised) < served {
			r.t.Errorf("recover promises shard %s only up to %v, before round %d", r.shards[number], promised, served)
		}
		if found := r.find("n1", token, number, promised); found >= r.newestBefore(time.Now()) {
			r.t.Errorf("the recovered node has round %d, which it cannot have received", found)
		}
	}
}
