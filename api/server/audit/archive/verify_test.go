package archive_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	backups "vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/storage/record"
)

// rewritePage replaces the second volume's page by a well-formed one with other entries.
func rewritePage(change func([]audit.Line) []audit.Line) func(*sealedRig) {
	return func(r *sealedRig) {
		page := r.records(record.AuditPages)[1]
		manifest := must(audit.DecodeManifest(r.records(record.AuditManifests)[1].Body))
		var builder audit.VolumeBuilder
		for i, sealed := range must(manifest[0].Open(page.Body)) {
			block := must(sealed.Decode())
			if i == 0 {
				block.Lines = change(block.Lines)
			}
			found := audit.FoundBlock{Key: record.Key{Rest: sealed.Rest}, Time: sealed.Time}
			builder.Add(found, must(block.Write(home, retention)).Body, audit.OriginSigned, time.Time{})
		}
		page.Body = must(builder.Finish()).Pages[0]
		r.put(page)
	}
}

// rewriteObject replaces the second object by one with a valid checksum and name.
func rewriteObject(change func(r *sealedRig, read func(i int) []byte) []byte) func(*sealedRig) {
	return func(r *sealedRig) {
		paths := objectsIn(r.dir)
		locate := func(i int) (objstore.Folder, string) {
			id, name, _ := strings.Cut(filepath.ToSlash(must(filepath.Rel(filepath.Join(r.dir, "audit"), paths[i]))), "/")
			return must(backups.Open(r.dir, nil)).Audit(id), name
		}
		content := change(r, func(i int) []byte {
			folder, name := locate(i)
			return must(folder.Get(r.t.Context(), name))
		})
		folder, name := locate(1)
		check(r.t, os.Remove(paths[1]))
		check(r.t, folder.Put(r.t.Context(), name, content))
	}
}

// forgedBlock returns the write of a block with a copy of an entry, which ends a month ago.
func forgedBlock(r *sealedRig, subject record.Subject) record.Write {
	manifest := must(audit.DecodeManifest(r.records(record.AuditManifests)[0].Body))
	block := must(must(manifest[0].Open(r.records(record.AuditPages)[0].Body))[0].Decode())
	block.After = 1000
	return must(block.Write(subject, retention))
}

// cutChain removes the last of four links with its volume, and sets the head back.
func cutChain(r *sealedRig, anchorToo bool) {
	links := r.records(record.AuditChains)
	last := must(audit.DecodeLink(links[3].Body))
	head := links[4]
	head.Body = fmt.Appendf(nil, `{"number":3,"hash":"%x","volume":3}`, last.Previous)
	r.put(head)
	r.remove(links[3], r.records(record.AuditManifests)[2])
	if pages := r.records(record.AuditPages); len(pages) > 0 {
		r.remove(pages[2])
	}
	if anchorToo {
		head.Key = record.Key{Subject: record.ControlPrefix + "audit/chains", Table: record.AuditChains, Rest: string(home)}
		r.put(head)
	}
}

func swapBodies(r *sealedRig, table record.Table) {
	all := r.records(table)
	all[1].Body, all[2].Body = all[2].Body, all[1].Body
	r.put(all[1], all[2])
}

// Each case alters a log of three month-old volumes, whose links are 2 to 4.
func TestTamperingWithOldEntriesIsDetected(t *testing.T) {
	const inPage = "entries in page 0 were changed, removed, moved or inserted"
	for _, c := range []struct {
		name     string
		archived bool
		tamper   func(*sealedRig)
		want     string
	}{
		{"nothing in the store", false, rewritePage(slices.Clone), ""},
		{"nothing in the archive", true, rewriteObject(func(_ *sealedRig, read func(int) []byte) []byte {
			return read(1)
		}), ""},
		{"entry changed", false, rewritePage(func(l []audit.Line) []audit.Line {
			l[0] = must(l[0].WithSubjects([]record.Subject{homePatient(1)}))
			return l
		}), inPage},
		{"entry removed", false, rewritePage(func(l []audit.Line) []audit.Line { return l[1:] }), inPage},
		{"entry inserted", false, rewritePage(func(l []audit.Line) []audit.Line { return append(l, l[0]) }), inPage},
		{"entries reordered", false, rewritePage(func(l []audit.Line) []audit.Line { slices.Reverse(l); return l }), inPage},
		{"page removed", false, func(r *sealedRig) { r.remove(r.records(record.AuditPages)[1]) }, "page 0 was removed"},
		{"pages swapped", false, func(r *sealedRig) { swapBodies(r, record.AuditPages) }, inPage},
		{"manifests swapped", false, func(r *sealedRig) { swapBodies(r, record.AuditManifests) }, "manifest was changed"},
		{"links swapped", false, func(r *sealedRig) { swapBodies(r, record.AuditChains) }, "link 2 was changed, moved"},
		{"volume removed", false, func(r *sealedRig) { r.remove(r.records(record.AuditManifests)[1]) }, "before it expired"},
		{"volume passed off as expired", false, func(r *sealedRig) {
			link := r.records(record.AuditChains)[2]
			link.Attributes = []byte(`{"expiry":4}`)
			r.put(link)
			r.remove(r.records(record.AuditManifests)[1])
		}, "before it expired"},
		{"link removed", false, func(r *sealedRig) {
			r.remove(r.records(record.AuditManifests)[1], r.records(record.AuditChains)[2])
		}, "links 3 to 3 were removed"},
		{"link signed with another key", false, func(r *sealedRig) {
			rec := r.records(record.AuditChains)[2]
			link := must(audit.DecodeLink(rec.Body))
			rec.Body = must(audit.NewKeys([]byte("other"))).SignLink(home, &link)
			r.put(rec)
		}, "link 3 was changed"},
		{"link of another history", false, func(r *sealedRig) {
			rec := r.records(record.AuditChains)[2]
			link := must(audit.DecodeLink(rec.Body))
			link.Time++
			rec.Body = r.shipper.Log.ClusterKeys().SignLink(home, &link)
			r.put(rec)
		}, "link 4 does not follow link 3"},
		{"volume inserted", false, func(r *sealedRig) {
			rec := r.records(record.AuditManifests)[1]
			rec.Key.Rest = rec.Key.Rest[:len(rec.Key.Rest)-1] + "9"
			r.put(rec)
		}, "was inserted"},
		{"block inserted", false, func(r *sealedRig) { r.write(forgedBlock(r, home)) }, "was changed or inserted"},
		{"block inserted elsewhere", false, func(r *sealedRig) { r.write(forgedBlock(r, "other")) }, "outside all homes"},
		{"end removed", false, func(r *sealedRig) { cutChain(r, false) }, "the control group records link 4"},
		{"end removed, and sealing continues", false, func(r *sealedRig) {
			cutChain(r, false)
			r.ship(1, time.Minute)
			r.pass(day)
		}, "lost its end, which had reached link 4"},
		{"chain removed, and sealing continues", false, func(r *sealedRig) {
			r.remove(slices.Concat(r.records(record.AuditChains), r.records(record.AuditManifests))...)
			r.pass(day)
		}, "lost its end, which had reached link 4"},

		{"object corrupt", true, func(r *sealedRig) {
			check(r.t, os.Truncate(objectsIn(r.dir)[1], 100))
		}, "was removed or changed"},
		{"object changed", true, rewriteObject(func(_ *sealedRig, read func(int) []byte) []byte {
			content := read(1)
			content[len(content)-40]++
			return content
		}), "was changed or replaced"},
		{"object changed with the cluster's keys", true, rewriteObject(func(r *sealedRig, read func(int) []byte) []byte {
			keys := r.shipper.Log.ClusterKeys()
			link, _, _ := keys.OpenObject(read(1))
			_, pages, _ := keys.OpenObject(read(2))
			return must(keys.SealObject(link, pages))
		}), inPage},
		{"objects reordered", true, rewriteObject(func(_ *sealedRig, read func(int) []byte) []byte { return read(2) }),
			"was changed or replaced"},
		{"object removed", true, func(r *sealedRig) { check(r.t, os.Remove(objectsIn(r.dir)[1])) }, "was removed or changed"},
		{"object inserted", true, func(r *sealedRig) {
			check(r.t, os.WriteFile(objectsIn(r.dir)[1]+"0", nil, 0o600))
		}, "is not in the chain"},
		{"folder inserted", true, func(r *sealedRig) {
			check(r.t, os.Mkdir(filepath.Join(objectsIn(r.dir)[1], "../../../audit-9"), 0o700))
		}, "audit-9 was inserted"},
		{"end removed with its anchor", true, func(r *sealedRig) { cutChain(r, true) }, "is not in the chain"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newSealedRig(t)
			r.ship(6, 30*time.Minute)
			r.pass(30 * day)
			if c.archived {
				r.moveAll()
			}
			if got := r.report(); len(got.Findings) > 0 || got.Stored.Entries+got.Archived.Entries != 18 ||
				(got.Archived.Entries == 18) != c.archived || got.Unsigned.Entries+got.Unsealed.Entries > 0 {
				t.Fatalf("before tampering: %+v", got)
			}
			c.tamper(r)
			got := strings.Join(r.report().Findings, "\n")
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("found %q, want %q", got, c.want)
			}
		})
	}
}

// An end that an auditor has kept reveals a truncation of which the cluster has no trace.
func TestWitnessRevealsATruncation(t *testing.T) {
	r := newSealedRig(t)
	r.ship(6, 30*time.Minute)
	r.pass(30 * day)
	req := archive.VerifyRequest{Ends: map[record.Subject]archive.End{home: r.report().End}}
	if got := must(r.verify(t.Context(), req)).Findings; len(got) > 0 {
		t.Fatal(got)
	}
	cutChain(r, true)
	if got := must(r.verify(t.Context(), req)).Findings; len(got) != 1 || !strings.Contains(got[0], "witness") {
		t.Errorf("found %q", got)
	}
}

func TestVerifyReadsOnlyThePeriod(t *testing.T) {
	r := newSealedRig(t)
	start := r.over.Time
	r.ship(6, 30*time.Minute)
	r.moveAll()
	check(t, os.Remove(objectsIn(r.dir)[0]))
	for hour, want := range []struct {
		entries  uint64
		findings int
	}{{0, 1}, {6, 0}, {6, 0}, {0, 0}} {
		from := start.Add(time.Duration(hour) * time.Hour)
		got := must(r.verify(t.Context(), archive.VerifyRequest{From: from, To: from.Add(59 * time.Minute)}))
		if got.Archived.Entries != want.entries || len(got.Findings) != want.findings {
			t.Errorf("hour %d: %+v", hour, got)
		}
	}
}

// Sealing does not make a block genuine that was changed, inserted or repeated before.
func TestSealingKeepsTheEvidence(t *testing.T) {
	for name, tamper := range map[string]func(r *sealedRig, sealed, recent record.Record, w *record.Write){
		"changed": func(_ *sealedRig, sealed, recent record.Record, w *record.Write) {
			w.Attributes, w.Body = recent.Attributes, sealed.Body
		},
		"unreadable":        func(_ *sealedRig, _, recent record.Record, w *record.Write) { w.Body = recent.Body[:20] },
		"signature removed": func(*sealedRig, record.Record, record.Record, *record.Write) {},
		"copied": func(_ *sealedRig, _, recent record.Record, w *record.Write) {
			block := must(audit.DecodeBlock(recent.Body))
			block.Part++
			*w = must(block.Write(home, retention))
			w.Attributes = recent.Attributes
		},
		"repeated": func(r *sealedRig, sealed, _ record.Record, w *record.Write) {
			*w = must(new(must(audit.DecodeBlock(sealed.Body))).Write(home, retention))
			w.Attributes = sealed.Attributes
			*w = must(audit.PrepareBlockWrite(*w, r.records(record.AuditIndexes)[0]))[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newSealedRig(t)
			r.ship(1, time.Minute)
			sealed := r.records(record.AuditBlocks)[0]
			r.pass(day)
			r.over.Time = r.over.Time.Add(time.Minute)
			r.ship(1, time.Minute)
			recent := r.records(record.AuditBlocks)[0]
			w := must(new(must(audit.DecodeBlock(recent.Body))).Write(home, retention))
			tamper(r, sealed, recent, &w)
			w.Version = 0 // the next one
			r.write(w)
			if got := r.report().Findings; len(got) != 1 {
				t.Errorf("before sealing: %q", got)
			}
			r.moveAll()
			got := r.report()
			if len(got.Findings) != 1 || !strings.Contains(got.Findings[0], "before they were sealed") ||
				got.Unsealed.Entries > 0 {
				t.Errorf("after sealing: %+v", got)
			}
		})
	}
}

// The entries of an earlier release are sealed and moved, and are always reported as such.
func TestEntriesThatWereNeverChained(t *testing.T) {
	r := newSealedRig(t)
	start := r.over.Time
	r.over.Edit = func(m *record.Mutation) { // releases before 0.5 signed no block
		for i, w := range m.Writes {
			if w.Key.Table == record.AuditBlocks {
				m.Writes[i].Attributes = nil
			}
		}
	}
	r.ship(4, time.Hour)
	r.over.Edit = nil
	want := archive.Period{Entries: 12, First: start, Last: start.Add(3 * time.Hour)}
	if got := r.report(); got.Unsigned != want || got.Unsealed != want || len(got.Findings) > 0 {
		t.Errorf("before the upgrade: %+v", got)
	}
	r.pass(day)
	r.ship(2, time.Hour)
	r.moveAll()
	if got := r.report(); got.Unsigned != want || got.Archived.Entries != 18 || len(got.Findings) > 0 {
		t.Errorf("after the upgrade: %+v", got)
	}
}
