package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit/archive"
)

// archivedAccesses is a workload that reads patients and exports their audit entries, while those are sealed and moved
// to an archive. Every successful read must have exactly one entry, an export must either fail or have all entries of
// the earlier ones, and in the end the entries must be in the archive and their chains intact.
//
// It runs only if the shape has an AuditSpeedup.
type archivedAccesses struct {
	Reads []countedRead
	// Losses are the intervals whose entries may be missing, and Repeats those whose entries may be shipped again.
	Losses, Repeats []loss
	// Entries has the largest number of entries that one export had for each request id.
	Entries map[string]int
	Exports []auditExport
	// MustMove is set unless a clock was so far ahead that sealing waits for longer than the run lasts.
	MustMove bool
	// Archived and Findings are from the final check of the chains.
	Archived uint64
	Findings []string

	// exported holds the request ids in each patient's exports so far.
	exported map[patient]map[string]bool
}

// countedRead is a successful read. Sent exceeds 1 if net/http repeated it on a new connection.
type countedRead struct {
	auditedRead
	Sent int
}

// auditExport is a complete export. Lacks counts the requests that only earlier ones had.
type auditExport struct {
	Node  string
	At    time.Duration
	Lacks int
}

const (
	// archivedPeople is enough patients for most clusters to have their entries in several chains.
	archivedPeople = 4
	// readEvery is the mean pause between two reads, whatever the shape's Rest is.
	readEvery = 600 * time.Millisecond
	// readsPerExport is the number of reads between two exports.
	readsPerExport = 16
)

func (a *archivedAccesses) work(w *world, ready func()) {
	if w.plan.Shape.AuditSpeedup == 0 {
		return
	}
	c := w.client("archived accesses", clinician())
	defer c.Close()
	c.MaxResponseBytes = 1 << 30
	a.Entries, a.exported = map[string]int{}, map[patient]map[string]bool{}
	var people []patient
	for i := range archivedPeople {
		p := patient{Place: firstArchived + i}
		c.load(p.resource("P99999"))
		people, a.exported[p] = append(people, p), map[string]bool{}
	}
	if w.plan.Shape.Knows != 0 {
		ready() // an older release rejects the archive until the upgrade is over
	}
	c.until("an audit archive", func(m *machine) error {
		_, err := c.tryAdmin(m, "/admin/v1/accesses/archive", archive.PlanChange{Location: w.archive, After: time.Hour})
		return err
	})
	ready()
	for i := 1; c.rest(readEvery / time.Duration(w.plan.Shape.Rest)); i++ {
		a.read(c, oneOf(c.rng, people...))
		if i%readsPerExport == 0 {
			_ = a.export(c, oneOf(c.rng, w.machines...), oneOf(c.rng, people...)) // it may fail, but not be wrong
		}
	}
	a.read(c, people[0])
	a.finish(c, people)
}

// read reads a patient. Each attempt has its own request id, because each may have an entry.
func (a *archivedAccesses) read(c *client, p patient) {
	c.until("a read", func(m *machine) error {
		req := p.read()
		resp, err := c.try(m, httpPort, req)
		if err == nil && c.expect(http.StatusOK, "a read", resp) {
			a.Reads = append(a.Reads, countedRead{auditedRead{req.ID, m.name, c.w.bus.Now()}, c.sent})
		}
		return err
	})
}

// export adds a patient's audit entries to the history.
func (a *archivedAccesses) export(c *client, m *machine, p patient) error {
	query := map[string]string{"nhsNumber": p.number(), "to": "2100-01-01T00:00:00Z"}
	body, err := c.tryAdmin(m, "/admin/v1/accesses", query)
	if err != nil {
		return err
	}
	entries, signed := map[string]int{}, false
	for line := range bytes.Lines(body) {
		signed = gjson.GetBytes(line, "signature").Exists()
		entries[gjson.GetBytes(line, `entity.#(name=="request").detail.0.valueString`).Str]++
	}
	if !signed {
		return errors.New("the export is cut off")
	}
	export := auditExport{Node: m.name, At: c.w.bus.Now()}
	for id := range a.exported[p] {
		if entries[id] == 0 {
			export.Lacks++
		}
	}
	for id, count := range entries {
		a.exported[p][id], a.Entries[id] = true, max(a.Entries[id], count)
	}
	a.Exports = append(a.Exports, export)
	return nil
}

// finish waits until the healed cluster has shipped and moved all entries, and then exports and verifies them.
func (a *archivedAccesses) finish(c *client, people []patient) {
	w := c.w
	w.mu.Lock()
	a.Losses, a.Repeats = w.losses, w.repeats
	a.MustMove = !slices.ContainsFunc(w.skews, func(s skew) bool { return s.By > time.Minute })
	w.mu.Unlock()
	exportAll := func(m *machine) (err error) {
		for _, p := range people {
			err = errors.Join(err, a.export(c, m, p))
		}
		return err
	}
	lastRead := time.Now()
	c.until("all accesses are in the log", func(m *machine) error {
		w.sleep(2 * time.Second) // a shipping round
		if err := exportAll(m); err != nil || !slices.ContainsFunc(a.Reads, a.isMissing) {
			return err
		}
		return errors.New("some are missing")
	})
	c.until("all accesses are in the archive", func(m *machine) error {
		r, err := c.verifyChains(m, lastRead)
		if err == nil && a.MustMove && len(r.Findings) == 0 && r.Stored.Entries+r.Unsealed.Entries > 0 {
			w.sleep(3 * time.Second)
			return fmt.Errorf("%d are sealed in the shards, and %d are not sealed", r.Stored.Entries, r.Unsealed.Entries)
		}
		return err
	})
	c.until("an export from the archive", exportAll)
	c.until("a check of the chains", func(m *machine) error {
		r, err := c.verifyChains(m, time.Time{})
		a.Archived, a.Findings = r.Archived.Entries, r.Findings
		return err
	})
	w.logf("%d audit entries are in the archive", a.Archived)
}

// verifyChains checks the cluster's audit log up to a time, or all of it, and returns the sum of the reports.
func (c *client) verifyChains(m *machine, to time.Time) (total archive.HomeReport, _ error) {
	body, err := c.tryAdmin(m, "/admin/v1/accesses/verify", archive.VerifyRequest{To: to})
	if err != nil {
		return total, err
	}
	for line := range bytes.Lines(body) {
		var r archive.HomeReport
		if err := json.Unmarshal(line, &r); err != nil {
			return total, err
		}
		if r.Error != "" {
			return total, errors.New(r.Error)
		}
		total.Findings = append(total.Findings, r.Findings...)
		total.Archived.Add(r.Archived)
		total.Stored.Add(r.Stored)
		total.Unsealed.Add(r.Unsealed)
		if r.Home == "" {
			return total, nil
		}
	}
	return total, errors.New("the report is cut off")
}

// tryAdmin sends an auditor's request to the admin port once, and returns the body of a successful response.
func (c *client) tryAdmin(m *machine, path string, body any) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	req := post(path, "%s", text)
	req.Header.Set("Nhsd-Scopes", access.AuditScope)
	resp, err := c.try(m, adminPort, req)
	if err == nil && resp.Status != http.StatusOK {
		err = fmt.Errorf("status %d %s", resp.Status, resp.Body)
	}
	return resp.Body, err
}

// isMissing reports whether a read must have an entry but has none.
func (a *archivedAccesses) isMissing(r countedRead) bool {
	return a.Entries[r.Request] == 0 && !r.isWithin(a.Losses)
}

func (a *archivedAccesses) check(v *verdict) {
	v.checked = len(a.Reads)
	for _, finding := range a.Findings {
		v.report("chain not verified", "%s", finding)
	}
	if a.MustMove && a.Archived == 0 {
		v.report("void", "no audit entry was moved to the archive")
	}
	for _, r := range a.Reads {
		if a.isMissing(r) {
			v.report("access not logged", "%s responded at %v", r.Node, r.At)
		}
		if count := a.Entries[r.Request]; count > r.Sent && !r.isWithin(a.Repeats) {
			v.report("access logged twice", "%s responded at %v, and there are %d entries", r.Node, r.At, count)
		}
	}
	for _, e := range a.Exports {
		if e.Lacks > 0 {
			v.report("export incomplete", "at %v %s omitted %d requests of earlier exports", e.At, e.Node, e.Lacks)
		}
	}
}
