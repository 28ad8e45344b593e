package archive_test

import (
	"encoding/json"
	"errors"
	"os"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/backend"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// expireDue lets time pass, runs the timers of all volumes, and returns the number of expired entries.
func (r *sealedRig) expireDue(d time.Duration) uint64 {
	r.pass(d)
	for _, rec := range r.records(record.AuditChains) {
		if link, err := audit.DecodeLink(rec.Body); err == nil && link.Kind == audit.LinkVolume {
			r.fire(r.keeper.Due, rec.Key)
		}
	}
	report := r.report()
	if len(report.Findings) > 0 {
		r.t.Fatalf("findings: %q", report.Findings)
	}
	return report.Expired.Entries
}

// twoNodes is a cluster with the members n1 and n2.
type twoNodes struct{ backend.Cluster }

func (twoNodes) Members() []backend.Member { return []backend.Member{{ID: "n1"}, {ID: "n2"}} }

func TestEntriesExpireAtTheLatestOfTheirPeriods(t *testing.T) {
	const short, long = 10 * day, 100 * day
	for name, c := range map[string]struct{ recorded, own, other, set time.Duration }{
		"the recorded time":      {long, short, short, short},
		"a corrected setting":    {short, long, short, 0},
		"another node's setting": {short, short, long, 0},
		"the cluster's period":   {short, short, short, long},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSealedRig(t)
			r.shipper.Keep, r.keeper.Cluster = c.recorded, twoNodes{r.over}
			r.keeper.Retention = func() time.Duration { return c.own }
			r.write(record.Write{Key: service.AuditPeriodKey(), Body: must(json.Marshal(service.AuditPeriod{
				Set: c.set, Nodes: map[string]time.Duration{"n1": short, "n2": c.other, "removed": retention},
			}))})
			r.ship(2, time.Second)
			if before, after := r.expireDue(99*day), r.expireDue(day); before != 0 || after != 6 {
				t.Errorf("%d entries expired early, and %d of 6 in time", before, after)
			}
			if r.hasProblem("differs between the nodes") != (c.other != short) {
				t.Errorf("the status has %v", r.Objects.Problems())
			}
		})
	}
}

func TestAHoldKeepsTheVolumesThatNameItsPatient(t *testing.T) {
	for _, moved := range []bool{false, true} {
		r := newSealedRig(t)
		hold := record.Record{Key: people.HoldsKey(fhir.Number(homePatient(1))), Body: []byte("[{}]")}
		check(t, r.shipper.Log.Append(variedAccess(r.rng, r.over.Time, homePatient(1))))
		r.ship(2, 2*time.Hour)
		r.put(hold)
		if moved {
			r.moveAll()
			check(t, os.Rename(r.dir, r.dir+"-away")) // it is then unknown whom a volume names
			r.over.Time = r.over.Time.Add(retention)
			r.fire(r.keeper.Due, r.records(record.AuditChains)[1].Key)
			check(t, os.Rename(r.dir+"-away", r.dir))
		}
		expired := r.expireDue(retention)
		r.pass(day)
		if kept := must(r.export(t.Context(), audit.Query{Person: homePatient(1)})); expired != 3 || len(kept) != 1 {
			t.Errorf("moved %t: %d entries expired, want 3, and the patient has %q", moved, expired, kept)
		}
		r.remove(hold)
		if expired := r.expireDue(7 * day); expired != 7 {
			t.Errorf("moved %t: %d of 7 entries expired after the release", moved, expired)
		}
	}
}

// With a retention of 96 minutes, a block comes due before it is sealed.
func TestAHoldKeepsABlockThatIsDueBeforeItIsSealed(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, config := &keepingNode{}, clustertest.NodeConfig(t.TempDir())
		config.Shards = 1
		n.configure(&config)
		k := n.started(clustertest.StartNode(t, config))
		defer n.Close()
		clustertest.Until(t, "the version has risen", func() bool { return n.Writes(versions.Newest) })
		check(t, backend.Update(t.Context(), k.Cluster, homePatient(3), func(tx *txn.Tx) error {
			people.PutHolds(tx, []people.Hold{{Reference: "Inquest 41"}})
			return nil
		}))
		s := openShipper(t, k.Cluster, t.TempDir(), n.Identity().String())
		s.Keep = 96 * time.Minute
		check(t, accessAll(t, s, n.Now()))
		for range 2 {
			check(t, n.AdvanceClock(t.Context(), 10*day))
			n.await(t, "the entries are sealed", func(r archive.HomeReport) bool { return r.Stored.Entries == homePatients })
		}
	})
}

func TestTheStatusShowsALostObjectUntilItIsRepaired(t *testing.T) {
	for name, damage := range map[string]func(dir, object string) error{
		"missing":   func(_, object string) error { return os.Remove(object) },
		"corrupt":   func(_, object string) error { return os.Truncate(object, 40) },
		"all of it": func(dir, _ string) error { return os.RemoveAll(dir) },
	} {
		t.Run(name, func(t *testing.T) {
			r, spare := newSealedRig(t), t.TempDir()
			r.ship(20, time.Hour)
			r.moveAll()
			must(r.ChangePlan(t.Context(), archive.PlanChange{Location: t.TempDir()}))
			expect := func(warning bool) {
				t.Helper()
				r.pass(time.Hour)
				if r.hasProblem(r.dir) != warning {
					t.Fatalf("the status has %v", r.Objects.Problems())
				}
			}
			expect(false)
			check(t, errors.Join(os.CopyFS(spare, os.DirFS(r.dir)), damage(r.dir, objectsIn(r.dir)[13])))
			expect(true)
			check(t, errors.Join(os.RemoveAll(r.dir), os.CopyFS(r.dir, os.DirFS(spare))))
			expect(false)
		})
	}
}
