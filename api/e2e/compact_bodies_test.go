package e2e

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/server/backend"
	lived "vertebra/bench/history"
	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// bodyRig is a node in simulated time. It records the messages and summaries that the services write, before they are
// compressed.
type bodyRig struct {
	clinicalRig
	node    *cluster.Node
	people  *people.Generator
	past    *lived.Generator
	written map[record.Key][][]byte
}

// bodyRigStart returns the time at which the generated messages end.
func bodyRigStart() time.Time { return time.Date(2026, 11, 20, 0, 0, 0, 0, time.UTC) }

func configureBodyRig(c *cluster.Config) {
	*c = api.NewNode().ConfigureSearch(*c)
	clustertest.FastBackups(c)
}

// newBodyRig starts a cluster of one shard.
func newBodyRig(t *testing.T) *bodyRig {
	clustertest.Pause(t, time.Until(bodyRigStart()))
	r := &bodyRig{people: people.New(7), written: map[record.Key][][]byte{}}
	r.past = lived.New(r.people)
	nodes := clustertest.StartCluster(t, 1, configureBodyRig, clustertest.OneShard)
	r.use(t, nodes[0])
	return r
}

// use directs the rig's requests to a node.
func (r *bodyRig) use(t *testing.T, n *cluster.Node) {
	clustertest.AwaitReady(t, n)
	clustertest.Until(t, "the cluster has its version", func() bool { return n.Writes(versions.Newest) })
	r.node, r.spine = n, spineOn(t, n)
	r.serve(r)
}

func (r *bodyRig) Update(ctx context.Context, subject record.Subject, request record.RequestID,
	rule base.TxnFunc) (backend.Commit, error) {
	var m record.Mutation
	commit, err := r.spine.Node.Update(ctx, subject, request, func(reader record.Reader) (_ record.Mutation, err error) {
		m, err = rule(reader)
		return m, err
	})
	tables := []record.Table{record.Summaries, record.SummaryEvents, record.PrescriptionDocuments}
	for _, w := range m.Writes {
		if err == nil && len(w.Body) > 100 && slices.Contains(tables, w.Key.Table) {
			r.written[w.Key] = append(r.written[w.Key], bytes.Clone(w.Body))
		}
	}
	return commit, err
}

// register loads a patient with the NHS number of the ith generated one.
func (r *bodyRig) register(i int) details {
	d := winifred.but(func(d *details) { d.number = string(r.people.Number(i)) })
	r.load(d.plain())
	return d
}

func (r *bodyRig) upload(summary []byte) {
	r.t.Helper()
	r.expect(r.send("user:clinician", "POST", scr+"/Bundle", string(summary)), 201)
	clustertest.Pause(r.t, time.Second)
}

// collect drops all garbage.
func (r *bodyRig) collect() {
	for _, s := range r.node.Table().Shards()[1:] {
		for more := true; more; {
			clustertest.RetryUntilLeader(r.t, func() (err error) {
				replica := s.Serving()
				if replica == nil {
					return base.ErrUnavailable
				}
				command := record.Command{Kind: record.KindCollect, Floor: replica.Visible.Load()}
				if _, err = s.Propose(r.t.Context(), command); err == nil {
					more, err = replica.State.Collectable()
				}
				return err
			})
		}
	}
}

// verify compares every stored version with what was written, and returns how many records are compressed.
func (r *bodyRig) verify() (compressed int) {
	r.t.Helper()
	for key, want := range r.written {
		var got [][]byte
		var plain bool
		clustertest.RetryUntilLeader(r.t, func() error {
			view, err := r.node.View(r.t.Context(), key.Subject, base.Freshness{})
			if err != nil {
				return err
			}
			defer view.Close()
			got = nil
			for rec, err := range view.History(key) {
				if err != nil {
					return err
				}
				got = append(got, rec.Body)
			}
			current, _, err := view.Get(key)
			if err != nil {
				return err
			}
			got = append(got, current.Body)
			_, plain, err = view.State().GetUncompressed(key)
			return err
		})
		slices.Reverse(got[:len(got)-1])
		if !slices.EqualFunc(got, append(slices.Clip(want), want[len(want)-1]), bytes.Equal) {
			r.t.Fatalf("the %d versions of a record in table %d have changed", len(want), key.Table)
		}
		if !plain {
			compressed++
		}
	}
	return compressed
}

// pastSummary is the summary that a number had at a time.
type pastSummary struct {
	number, id string
	at         time.Time
}

func TestEveryVersionOfASummaryReadsBack(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Size[uint64](1, 3) {
		clustertest.RunSimulated(t, fmt.Sprint(seed), func(t *testing.T) { testSummaryVersions(t, seed) })
	}
}

func testSummaryVersions(t *testing.T, seed uint64) {
	steps := testenv.Size(70, 100)
	r, rng := newBodyRig(t), rand.New(rand.NewPCG(seed, 0))
	var patients []details
	var unsent [][][]byte
	for i := 40 * int(seed); len(patients) < 2; i++ {
		if all := slices.Collect(r.past.Patient(i).Summaries(lived.Years(6, bodyRigStart()))); len(all) >= 30 {
			patients, unsent = append(patients, r.register(i)), append(unsent, all)
		}
	}
	var past []pastSummary
	merged := false
	for step := range steps {
		switch draw, who := rng.IntN(10), rng.IntN(2); {
		case step%35 == 20:
			shards := clustertest.LocalShards(r.node)
			clustertest.Split(t, r.node, placement.ShardID(shards[rng.IntN(len(shards))]))
		case step%35 == 34:
			job := backup.Job{Archive: t.TempDir()}
			clustertest.TakeBackup(t, r.node, job)
			options := clustertest.RestoreOptionsFor(t, clustertest.OpenArchive(t, job.Archive, nil), archive.Choice{})
			r.use(t, clustertest.RestoreStandalone(t, options, configureBodyRig))
		case draw == 0:
			r.collect()
		case draw == 1 && merged:
			merged = false
			r.load(patients[1].plain())
		case draw == 1:
			merged = true
			r.load(mergedInto(patients[1], patients[0].number))
		case len(unsent[who]) > 0:
			next := min(max(rng.IntN(8)-5, 0), len(unsent[who])-1) // one in four overtakes others
			r.upload(unsent[who][next])
			unsent[who] = slices.Delete(unsent[who], next, next+1)
			all := r.written[record.Key{Subject: record.Subject(patients[who].number), Table: record.Summaries}]
			if who == 0 && len(all) > 0 { // the other patient is reloaded, which leaves no past for _at
				past = append(past, pastSummary{patients[who].number, gjson.GetBytes(all[len(all)-1], "identifier.value").Str, r.Now()})
			}
			clustertest.Pause(t, time.Second)
		}
		if step%5 == 4 {
			r.verify()
		}
	}
	if count := len(r.written[record.Key{Subject: record.Subject(patients[0].number), Table: record.Summaries}]); count < 10 {
		t.Errorf("%d versions are too few for a second chain of deltas", count)
	}
	if r.verify() != len(r.written) {
		t.Error("a summary is not compressed")
	}
	r.load(patients[1].plain())
	for _, p := range past {
		url := recordPath + p.number + "/$everything?_type=Bundle&_at=" + p.at.UTC().Format(time.RFC3339Nano)
		r.expect(r.get(url), 200, `entry.#(resource.resourceType=="Bundle").resource.identifier.value`, p.id)
	}
	clustertest.CheckIntegrity(t, r.node)
}
