package bulk

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"vertebra/api/framework/service"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

// The content types of files.
const ndjsonType, parquetType = "application/fhir+ndjson", "application/vnd.apache.parquet"

// file is a sequence of segments with the same manifest list and resource type.
type file struct {
	list, resourceType string
	count              int
	bytes              int64
	segments           []segment
}

// filesOf groups segments into files deterministically.
func filesOf(segments []segment) (files []file) {
	slices.SortStableFunc(segments, func(a, b segment) int { return cmp.Or(cmp.Compare(b.List, a.List), cmp.Compare(a.Type, b.Type)) })
	for _, s := range segments {
		last := len(files) - 1
		if last < 0 || files[last].list != s.List || files[last].resourceType != s.Type || files[last].count+s.Count > fileResources {
			files, last = append(files, file{list: s.List, resourceType: s.Type}), last+1
		}
		f := &files[last]
		f.count, f.bytes, f.segments = f.count+s.Count, f.bytes+s.Bytes, append(f.segments, s)
	}
	return files
}

// result returns the job in the request's path and, if it is complete, its parameters and files.
func (s *server) result(ctx context.Context, c call) (j jobState, o order, files []file, err error) {
	err = s.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) error {
		own, err := s.ownJob(r, c)
		if j = own.State; err != nil || j.Expires.IsZero() || j.Failure != "" {
			return err
		}
		if o, _, err = orders.Get(r, j.orderKey()); err != nil {
			return err
		}
		segments, err := segmentsOf(r, j)
		files = filesOf(segments)
		return err
	})
	return j, o, files, err
}

func (s *server) readJob(ctx context.Context, c call) error {
	j, o, files, err := s.result(ctx, c)
	switch {
	case err != nil:
		return err
	case j.Failure != "":
		return errorCodes.Coded(500, "exception", "JOB_FAILED", "The job has failed", j.Failure)
	case j.Expires.IsZero():
		j.sendProgress(c, s.env.Now())
		return nil
	case o.Evaluation != nil:
		return s.sendReport(ctx, c, j, o)
	}
	type item struct {
		Type     string `json:"type"`
		URL      string `json:"url"`
		Count    int    `json:"count"`
		FileSize int64  `json:"fileSize,omitempty"`
	}
	lists := map[string][]item{outputList: {}, deletedList: {}, outcomeList: {}}
	for n, f := range files {
		if o.Parquet && f.list == outputList {
			f.bytes = 0 // not known before it is written
		}
		lists[f.list] = append(lists[f.list], item{f.resourceType, fmt.Sprintf("%s%s/files/%s/%d", c.Request().Origin(), prefix, j.ID, n), f.count, f.bytes})
	}
	j.setExpires(c)
	c.Response().Send(200, "application/json", encoded(struct {
		TransactionTime     string `json:"transactionTime"`
		Request             string `json:"request"`
		RequiresAccessToken bool   `json:"requiresAccessToken"`
		Output              []item `json:"output"`
		Deleted             []item `json:"deleted"`
		Error               []item `json:"error"`
		Outcome             []item `json:"outcome"`
	}{instant(j.Began), o.Request, true, lists[outputList], lists[deletedList], lists[outcomeList], lists[outcomeList]}))
	return nil
}

// pieceTime is how long a download waits for one piece, which allows for a leader election.
const pieceTime = 20 * time.Second

func (s *server) readFile(ctx context.Context, c call) error {
	looking, cancel := context.WithTimeout(ctx, pieceTime)
	defer cancel()
	j, o, files, err := s.result(looking, c)
	n, malformed := strconv.Atoi(c.Request().Arguments()[1])
	switch {
	case err != nil:
		return err
	case malformed != nil || n < 0 || n >= len(files):
		return notFound("file")
	case !slices.Contains(c.caller.Scopes, o.scope()):
		return errorCodes.Forbidden("This file takes the scope " + o.scope())
	case !o.fileCovered(files[n], c.caller.SMART):
		return errorCodes.Forbidden("The token's SMART scopes do not cover the resource types in this file")
	}
	done, err := c.Download()
	if err != nil {
		return err
	}
	defer done()
	f := files[n]
	c.Audit().SetReason(fmt.Sprintf("file %d with %d %s of %s", n, f.count, f.resourceType, o.auditReason(j.ID)))
	frames, err := zstd.NewReader(&pieceReader{ctx: ctx, view: s.viewWithRetry, segments: f.segments}, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer frames.Close()
	lines := bufio.NewReaderSize(frames, frameBytes)
	if _, err := lines.Peek(1); err != nil { // while an error status can still be sent
		return err
	}
	out := &pacedWriter{ctx: ctx, call: c, scheduler: s.env.Scheduler, since: time.Now()}
	if o.Parquet && f.list == outputList {
		c.Response().SetHeader("Content-Type", parquetType)
		out.to = c.Response().Stream(200)
		return writeParquet(out, lines, columnsOf(files, f.resourceType))
	}
	return out.send(ndjsonType, f.bytes, func(w io.Writer) error {
		_, err := io.Copy(w, struct{ io.Reader }{lines})
		return err
	})
}

// scope returns the scope that the job required.
func (o *order) scope() string {
	switch {
	case o.Round != nil:
		return callScope
	case o.Domain != "":
		return exportScope + ":" + o.Domain
	}
	return exportScope
}

// viewWithRetry is like Store.View, but retries temporary errors, which a response in progress cannot report.
func (s *server) viewWithRetry(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, pieceTime)
	defer cancel()
	for {
		if err := s.env.Store.View(ctx, subject, look); !s.env.Cluster.IsRetryable(err) || service.Pause(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

func acceptsGzip(header string) bool {
	for coding := range strings.SplitSeq(strings.ToLower(strings.ReplaceAll(header, " ", "")), ",") {
		if name, quality, weighted := strings.Cut(coding, ";q="); name == "gzip" {
			return !weighted || strings.Trim(quality, "0.") != ""
		}
	}
	return false
}

// pacedWriter writes a response, and charges the time between writes to the background scheduler.
type pacedWriter struct {
	ctx       context.Context
	call      call
	scheduler *background.Scheduler
	to        io.Writer
	since     time.Time
}

// send streams the body that write produces, compressed if the client accepts that. size is 0 if it is unknown.
func (p *pacedWriter) send(contentType string, size int64, write func(io.Writer) error) error {
	resp := p.call.Response()
	resp.SetHeader("Content-Type", contentType)
	resp.SetHeader("Vary", "Accept-Encoding")
	if !acceptsGzip(p.call.Request().Header("Accept-Encoding")) {
		if size > 0 {
			resp.SetHeader("Content-Length", strconv.FormatInt(size, 10))
		}
		p.to = resp.Stream(200)
		return write(p)
	}
	resp.SetHeader("Content-Encoding", "gzip")
	p.to = resp.Stream(200)
	buffered := bufio.NewWriterSize(p, 32<<10)
	compressed, _ := gzip.NewWriterLevel(buffered, gzip.BestSpeed) // the level is valid
	if err := write(compressed); err != nil {
		return err // omit the trailer, so that the client detects the truncation
	}
	return cmp.Or(compressed.Close(), buffered.Flush())
}

// Write implements io.Writer.
func (p *pacedWriter) Write(b []byte) (int, error) {
	if err := p.scheduler.Spend(p.ctx, background.Export, time.Since(p.since)); err != nil {
		return 0, err
	}
	p.call.ExtendDeadline()
	n, err := p.to.Write(b)
	p.since = time.Now()
	return n, err
}
