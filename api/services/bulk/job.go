package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/job"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// maxOwnJobs and maxJobs limit the running jobs per application and per cluster.
	maxOwnJobs, maxJobs = 3, 8
	// runTime limits how long a job delays garbage collection. keepTime is how long its files are kept.
	runTime, keepTime = 6 * time.Hour, 24 * time.Hour
)

// jobState is the progress of a job. Its record's timer schedules the next turn or the cleanup.
type jobState struct {
	ID           string `json:"id"`
	Application  string `json:"application"`
	Organisation string `json:"organisation,omitempty"`
	// Began and Shards are the time and the shard count of the snapshot.
	Began  time.Time     `json:"began"`
	Shards int           `json:"shards"`
	Cursor record.Cursor `json:"cursor"`
	// Turns counts the committed turns. Faults counts the non-transient failures since the last one.
	Turns  int `json:"turns"`
	Faults int `json:"faults,omitempty"`
	// Expires is when the job becomes invisible and its cleanup starts. It is zero while the job runs.
	Expires time.Time `json:"expires,omitzero"`
	// Failure is the error message of a failed job.
	Failure string `json:"failure,omitempty"`

	// AuditDomain is the caller's domain if the job is a clinical audit.
	AuditDomain string `json:"auditDomain,omitempty"`
	// Tally has an audit's true counts up to Cursor. ReplacedTally is that of the turn before, which the next turn
	// removes. They are not among the turns' segments, because clients can download those.
	Tally         []segment `json:"tally,omitempty"`
	ReplacedTally []segment `json:"replacedTally,omitempty"`
}

// checkpoint is passed by value, so that a transaction function that runs again starts from the same state.
type checkpoint = job.Checkpoint[jobState]

// The records of jobs, all of which are in the control group.
var (
	jobStates     = txn.Table[jobState]{ID: record.BulkJobs}
	registers     = txn.Table[register]{ID: record.BulkJobs}
	orders        = txn.Table[order]{ID: record.BulkNotes}
	turnSegments  = txn.Table[[]segment]{ID: record.BulkNotes}
	exportRecords = txn.Table[exportRecord]{ID: record.BulkNotes}
	snapshots     = txn.Table[record.Moment]{ID: record.PinnedMoments}
)

func jobKey(id string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "bulk/" + id), Table: record.BulkJobs}
}

// orderKey, turnKey and snapshotKey return the keys of the job's parameters, one turn's segments, and the record that
// pins its snapshot.
func (j jobState) orderKey() record.Key {
	return record.Key{Subject: jobKey(j.ID).Subject, Table: record.BulkNotes}
}

func (j jobState) turnKey(n int) record.Key {
	return record.Key{Subject: jobKey(j.ID).Subject, Table: record.BulkNotes, Rest: fmt.Sprintf("%08d", n)}
}

func (j jobState) snapshotKey() record.Key {
	return record.Key{Subject: jobKey(j.ID).Subject, Table: record.PinnedMoments}
}

// register lists the running jobs. Last is the latest snapshot time. These times are unique, so that _since identifies
// one export.
type register struct {
	Applications map[string]string `json:"applications"` // by job
	Last         time.Time         `json:"last"`
}

var registerKey = jobKey("running")

// ownJob returns the job in the request's path, if it belongs to the caller and has not expired.
func (s *server) ownJob(r record.Reader, c call) (checkpoint, error) {
	id := c.Request().Arguments()[0]
	if !isID(id) {
		return checkpoint{}, notFound("job")
	}
	own, err := job.Read(r, jobStates, jobKey(id))
	expired := !own.State.Expires.IsZero() && !s.env.Now().Before(own.State.Expires)
	if err == nil && (own.Version == 0 || own.State.Application != c.caller.Application || expired) {
		err = notFound("job")
	}
	if need := own.State.AuditDomain; err == nil && need != "" {
		var domain string
		if domain, err = auditDomain(c.caller); err == nil && domain != need {
			err = errorCodes.Forbidden("This job requires the scope " + exportScope + ":" + need)
		}
	}
	return *own, err
}

// endJob stops a job, releases its snapshot and schedules the removal of its files.
func endJob(tx *txn.Tx, c checkpoint, expires time.Time) error {
	running, _, err := registers.Get(tx, registerKey)
	if err != nil {
		return err
	}
	delete(running.Applications, c.State.ID)
	registers.Put(tx, registerKey, running)
	tx.BlindDelete(c.State.snapshotKey())
	c.State.Expires = expires
	return c.Put(tx, record.Due(expires))
}

// export handles the kick-off request of an export.
func (s *server) export(ctx context.Context, c call) (err error) {
	var body *fhir.Value
	var raw []byte
	if c.Request().Method() == "POST" {
		if body, raw, err = c.resource("Parameters"); err != nil {
			return err
		}
	}
	prefer := strings.ToLower(strings.ReplaceAll(strings.Join(c.Request().Headers()["Prefer"], ","), " ", ""))
	o, err := parseExport(c.Request().Query(), body, strings.Contains(prefer, "handling=lenient"))
	if err != nil {
		return err
	}
	if o.People != nil && strings.TrimRight(c.Request().Path(), "/") == prefix+"/$export" {
		return unsupported("The parameter 'patient' is for /Patient/$export and /Group/{id}/$export")
	}
	var g group
	if len(c.Request().Arguments()) > 0 {
		if g, err = groups.requested(ctx, s.env.Store, c); err != nil {
			return err
		}
		o.Cohort = &g.cohort
	}
	o.SMART = c.caller.SMART != nil
	if err := o.restrictTypes(c.caller.SMART); err != nil {
		return err
	}
	if err := o.permit(c.caller); err != nil {
		return err
	}
	if o.Domain != "" { // a domain created on first use must be in the snapshot
		if _, err := s.config.Domain(ctx, s.env, o.Domain, nil); err != nil {
			return err
		}
	}
	return s.begin(ctx, c, raw, o, g.ID)
}

// begin takes a snapshot, creates the job and sends the response.
func (s *server) begin(ctx context.Context, c call, body []byte, o order, group string) (err error) {
	j := jobState{Application: c.caller.Application, Organisation: c.caller.Organisation}
	if o.Evaluation != nil {
		j.AuditDomain = o.Domain
	}
	if j.ID, err = s.newID(c, body); err != nil {
		return err
	}
	// Check the limits first. A snapshot delays all writes by a round trip, and a rejected client may keep retrying.
	again := false
	err = s.env.Store.View(ctx, registerKey.Subject, func(r record.Reader) (err error) {
		_, again, err = j.checkCapacity(r)
		return err
	})
	if err == nil && !again {
		o.Request = c.Request().Origin() + c.Request().Path()
		if c.Request().RawQuery() != "" {
			o.Request += "?" + c.Request().RawQuery()
		}
		if o.Moment, err = s.env.Cluster.Snapshots().Moment(ctx); err == nil {
			err = s.resolve(ctx, &o, j.Application, group)
		}
	}
	if err == nil && !again {
		c.Audit().SetReason(o.auditReason(j.ID)) // before the change, so that its receipt has the reason too
		err = s.env.Store.Update(ctx, registerKey.Subject, func(tx *txn.Tx) error { return j.create(tx, o, s.env.Now()) })
	}
	if issue := (*fhir.Issue)(nil); errors.As(err, &issue) && issue.Status == 429 {
		c.Response().SetHeader("Retry-After", "10")
	}
	if err == nil {
		c.Response().SetHeader("Content-Location", c.Request().Origin()+prefix+"/jobs/"+j.ID)
		c.Response().Send(202, "", nil)
	}
	return err
}

// checkCapacity returns the running jobs, or an error if j would exceed a limit. again reports that j already exists.
func (j jobState) checkCapacity(r record.Reader) (running register, again bool, err error) {
	if _, again, err = r.Get(jobKey(j.ID)); again || err != nil {
		return running, again, err
	}
	if running, _, err = registers.Get(r, registerKey); running.Applications == nil {
		running.Applications = map[string]string{}
	}
	own := len(slices.DeleteFunc(slices.Collect(maps.Values(running.Applications)), func(a string) bool { return a != j.Application }))
	if own >= maxOwnJobs || len(running.Applications) >= maxJobs {
		err = errorCodes.Coded(429, "throttled", "TOO_MANY_REQUESTS", "Too many requests",
			fmt.Sprintf("An application has at most %d jobs under way, and the cluster %d", maxOwnJobs, maxJobs))
	}
	return running, false, err
}

// create creates the job and pins its snapshot, unless the job exists.
func (j jobState) create(tx *txn.Tx, o order, now time.Time) error {
	running, again, err := j.checkCapacity(tx)
	if again || err != nil {
		return err
	}
	if !o.Moment.Time.After(running.Last) {
		o.Moment.Time = running.Last.Add(time.Millisecond)
	}
	running.Applications[j.ID], running.Last = j.Application, o.Moment.Time
	j.Began, j.Shards = o.Moment.Time, len(o.Moment.Spans)-1
	orders.BlindPut(tx, j.orderKey(), 1, o)
	snapshots.BlindPut(tx, j.snapshotKey(), 1, o.Moment)
	registers.Put(tx, registerKey, running)
	jobStates.Put(tx, jobKey(j.ID), j, record.Due(now))
	return nil
}

// resolve resolves the listed patients in the snapshot, and finds the export that _since refers to.
func (s *server) resolve(ctx context.Context, o *order, application, group string) (err error) {
	asked := o.People
	o.Audience = o.audience(group)
	if o.Cohort != nil && o.Cohort.People != nil {
		if o.People, err = s.survivors(ctx, o.Moment, o.Cohort.People); err != nil {
			return err
		}
		// Merged numbers stay in the list, so that an export with _since deletes them.
		o.People = inOrder(slices.Concat(o.People, o.Cohort.People))
		o.Cohort = &cohort{Include: o.Cohort.Include, Exclude: o.Cohort.Exclude}
	}
	if asked != nil {
		listed := o.People
		if o.Cohort == nil || slices.Equal(listed, asked) {
			listed = nil
		}
		found, err := s.survivors(ctx, o.Moment, asked)
		if err != nil {
			return err
		}
		o.People = listed
		x, err := s.newExporter(ctx, jobState{}, *o)
		if err != nil {
			return err
		}
		members := make([]bool, len(found))
		err = service.Parallel(ctx, len(found), readConcurrency, func(ctx context.Context, i int) error {
			return x.at(ctx, record.Subject(found[i]), func(r record.Reader) error {
				p, err := x.evaluate(ctx, r, found[i])
				members[i] = p.member && p.known
				return err
			})
		})
		if at := slices.Index(members, false); err == nil && at >= 0 {
			err = invalid("Value %d of the parameter patient is a person that is unknown, or not of the group", at+1)
		}
		if err != nil {
			return err
		}
		o.People = inOrder(slices.Concat(found, asked))
	}
	if o.Since.IsZero() {
		return nil
	}
	if o.Last, err = s.extractAt(ctx, application, o.Since); o.Last == nil || o.Last.Audience != o.Audience {
		o.Warnings = append(o.Warnings, "_since is not the transactionTime of an extract of the same people by this application. "+
			"People who have joined or left since are only known where their own record says so")
	}
	return err
}

// readConcurrency is the number of concurrent reads, to hide the latency of remote shards.
const readConcurrency = 32

// survivors maps each NHS number to its surviving number in a snapshot.
func (s *server) survivors(ctx context.Context, m record.Moment, numbers []fhir.Number) ([]fhir.Number, error) {
	found := slices.Clone(numbers)
	return found, service.Parallel(ctx, len(found), readConcurrency, func(ctx context.Context, i int) error {
		holder, err := s.at(m).Survivor(ctx, numbers[i])
		if err == nil {
			found[i] = holder.Number
		} else if !errors.Is(err, people.ErrCircle) {
			return err
		}
		return nil
	})
}

// at returns a function that reads from a snapshot.
func (s *server) at(m record.Moment) people.ViewFunc {
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		return s.env.Cluster.Snapshots().ViewSnapshot(ctx, m, subject, look)
	}
}

func compareCursors(a, b record.Cursor) int {
	return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.After, b.After))
}

func cursorAfter(n fhir.Number) record.Cursor { return record.CursorAfter(record.Subject(n)) }

// inOrder sorts numbers in scan order, and removes duplicates.
func inOrder(numbers []fhir.Number) []fhir.Number {
	slices.SortFunc(numbers, func(a, b fhir.Number) int { return compareCursors(cursorAfter(a), cursorAfter(b)) })
	return slices.Compact(numbers)
}

// sendProgress sends the status of a running job.
func (j jobState) sendProgress(c call, now time.Time) {
	done, left := float64(j.Cursor.Slot)/record.Slots, time.Duration(0)
	progress := fmt.Sprintf("%d%% of %d shards", int(100*done), j.Shards)
	if done > 0 {
		left = time.Duration(float64(now.Sub(j.Began)) * (1 - done) / done).Round(time.Second)
		progress += ", about " + left.String() + " left"
	}
	c.Response().SetHeader("X-Progress", progress)
	c.Response().SetHeader("Retry-After", strconv.Itoa(min(max(int(left.Seconds()/4), 1), 60)))
	c.Response().Send(202, "", nil)
}

// setExpires tells the client how long a completed job is kept.
func (j jobState) setExpires(c call) {
	c.Response().SetHeader("Expires", j.Expires.UTC().Format("Mon, 02 Jan 2006 15:04:05 GMT"))
}

func (s *server) deleteJob(ctx context.Context, c call) error {
	id := c.Request().Arguments()[0]
	err := s.env.Store.Update(ctx, jobKey(id[:min(len(id), 32)]).Subject, func(tx *txn.Tx) error {
		own, err := s.ownJob(tx, c)
		if err != nil {
			return err
		}
		return endJob(tx, own, time.UnixMicro(1)) // long past, in case another node's clock is behind
	})
	if err == nil {
		c.Audit().SetReason("job " + id)
		c.Response().Send(202, "", nil)
	}
	return err
}

// expireRecord is the timer that deletes an expired record.
func expireRecord(tx *txn.Tx, key record.Key, _ time.Time) error {
	tx.BlindDelete(key)
	return nil
}

// caller returns the job's identity for the audit log.
func (j jobState) caller() access.Caller {
	return access.Caller{Mode: access.Application, Application: j.Application, Organisation: j.Organisation}
}
