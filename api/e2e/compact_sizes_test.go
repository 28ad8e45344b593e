package e2e

import (
	"testing"
	"time"

	lived "vertebra/bench/history"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// diskBytes returns the size of the state once garbage and the outcomes of requests have been collected.
func (r *bodyRig) diskBytes(t *testing.T) int {
	var size uint64
	for range 2 { // the first compaction may only move a table, or keep what an open view could read
		r.pass(25 * time.Hour)
		r.load(harold.but(func(d *details) { d.number = nth(r.Now().Day()) }).plain()) // the shard learns the time
		clustertest.Pause(t, time.Minute)                                              // the index empties its queue
		r.collect()
		clustertest.NoError(t, r.node.Host().Store.Flush())
		var err error
		size, err = r.node.Host().Store.MeasureState(t.Context())
		clustertest.NoError(t, err)
	}
	return int(size)
}

// bodySizes is the disk space of a finished prescription of two items, and the mean for a summary and four replacements.
type bodySizes struct{ prescription, summary int }

func measureBodies(t *testing.T, patients int) (sizes bodySizes) {
	r := newBodyRig(t)
	for i := range patients {
		r.register(i)
	}
	empty := r.diskBytes(t)
	count, sent := 0, 0
	for i := range patients {
		for p, err := range r.past.Patient(i).Prescriptions(lived.Span{From: bodyRigStart().AddDate(0, -5, 0), Until: bodyRigStart()}) {
			clustertest.NoError(t, err)
			if p.Items != 2 || len(p.Messages) != 4 || p.Messages[3].Kind != lived.Claim {
				continue
			}
			for k, to := range [...][2]string{
				{"user:prescriber", "/$process-message"}, {"user:dispenser", "/Task/$release"},
				{"user:dispenser", "/$process-message"}, {"user:dispenser", "/Claim"},
			} {
				r.expect(r.ask(to[0], "POST", eps+to[1], string(p.Messages[k].Body), "Content-Type", "application/fhir+json"), 200)
				sent += len(p.Messages[k].Body)
			}
			count++
		}
	}
	prescribed := r.diskBytes(t)
	sizes.prescription = (prescribed - empty) / count
	t.Logf("%d prescriptions of %d bytes take %d each", count, sent/count, sizes.prescription)

	count, sent = 0, 0
	for i := range patients / 2 {
		var five [][]byte
		for summary := range r.past.Patient(i).Summaries(lived.Years(2, bodyRigStart())) {
			if five = append(five, summary); len(five) < 5 {
				continue
			}
			for _, summary := range five {
				r.upload(summary)
				count, sent = count+1, sent+len(summary)
			}
			break
		}
	}
	sizes.summary = (r.diskBytes(t) - prescribed) / count
	t.Logf("%d summaries of %d bytes take %d each", count, sent/count, sizes.summary)
	r.verify()
	return sizes
}

func TestBodiesTakeLittleDiskSpace(t *testing.T) {
	testenv.RequireLong(t)
	clustertest.Simulate(t, func(t *testing.T) {
		const patients = 160
		sizes := measureBodies(t, patients)
		// The limits leave room for the variation between runs, which is up to 8% in so small a store.
		if sizes.prescription > 4900 {
			t.Errorf("a prescription takes %d bytes", sizes.prescription)
		}
		if sizes.summary > 1700 {
			t.Errorf("a summary takes %d bytes", sizes.summary)
		}
	})
}
