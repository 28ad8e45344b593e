package scenarios

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// MailboxRun configures [Mailbox].
type MailboxRun struct {
	// Bytes are sent in chunks of ChunkBytes.
	Bytes, ChunkBytes int64
	// If Kill is set, the leader of the mailbox's shard is killed halfway through the middle chunk, and restarted a
	// second later.
	Kill bool
	// If Across is set, the nodes are in three data centres, and all requests go to the one farthest from the leaders.
	Across bool
}

// MailboxResult is the result of [Mailbox].
type MailboxResult struct {
	Bytes  int64 `json:"bytes"`
	Chunks int   `json:"chunks"`
	// Sent and Got are how long sending and downloading took.
	Sent time.Duration `json:"sent"`
	Got  time.Duration `json:"got"`
	// Retried counts chunk retries, and Killed names the killed node.
	Retried int    `json:"retried"`
	Killed  string `json:"killed,omitempty"`
	// Peaks are the largest resident sets of the processes, by node.
	Peaks map[string]int64 `json:"peaks"`
	// Disk is the final disk usage of all nodes, in bytes.
	Disk int64 `json:"disk"`
	// Before and During are the sorted latencies of small messages to another mailbox, before and during the upload.
	Before []time.Duration `json:"-"`
	During []time.Duration `json:"-"`
	// Failed counts the small messages that failed during the upload.
	Failed int `json:"failed"`
	// Sum is the SHA-256 of the upload. Equal reports whether the download matched it.
	Sum   string `json:"sum"`
	Equal bool   `json:"equal"`
}

// The mailboxes of a run, and the interval between small messages.
const (
	bigSender, bigRecipient = "BENCHA", "BENCHB"
	smallRecipient          = "BENCHC"
	smallEvery              = 20 * time.Millisecond
	// chunkTries is the maximum number of attempts per chunk.
	chunkTries = 20
	// A distant message takes a quarter of a second, so a p99 needs several senders and a longer baseline.
	distantSenders, distantBaseline = 8, 20 * time.Second
	nearBaseline                    = 3 * time.Second
	// farthestNode is the index of the first node in dc3.
	farthestNode = 2
)

// Mailbox sends one large message through a cluster, downloads it and compares.
func Mailbox(ctx context.Context, c faults.Config, r MailboxRun) (result MailboxResult, err error) {
	if r.Across {
		c.Centres = len(dataCentres)
	}
	err = faults.WithLab(ctx, c, "mailbox", func(l *faults.Lab) (err error) {
		for _, id := range []string{bigSender, bigRecipient, smallRecipient} {
			if err := l.CreateMailbox(ctx, mailboxOf(id)); err != nil {
				return err
			}
		}
		wait := 2 * time.Second // until every node knows the mailboxes
		if r.Across {
			wait = remeasureTime
			if err := errors.Join(l.GatherLeaders(ctx, dataCentres[0]), l.SetLinks(ThreeCentres())); err != nil {
				return err
			}
		}
		if err := faults.Sleep(ctx, wait); err != nil {
			return err
		}
		b := &mailboxBench{lab: l, run: r, client: &http.Client{Timeout: 5 * time.Minute}}
		result, err = b.do(ctx)
		return err
	})
	return result, err
}

// mailboxBench is the state of one run of [Mailbox].
type mailboxBench struct {
	lab    *faults.Lab
	run    MailboxRun
	client *http.Client

	result MailboxResult
}

func (b *mailboxBench) do(ctx context.Context) (MailboxResult, error) {
	b.result = MailboxResult{Bytes: b.run.Bytes, Chunks: int((b.run.Bytes + b.run.ChunkBytes - 1) / b.run.ChunkBytes), Peaks: map[string]int64{}}
	watching, unwatch := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer unwatch()
	watchers.Go(func() {
		for faults.Sleep(watching, 100*time.Millisecond) == nil {
			for _, n := range b.lab.Nodes {
				if peak := meter.PeakMemory(n.ProcessID()); peak > b.result.Peaks[n.ID] {
					b.result.Peaks[n.ID] = peak
				}
			}
		}
	})
	baseline := nearBaseline
	if b.run.Across {
		baseline = distantBaseline
	}
	b.result.Before, _ = b.small(ctx, baseline)
	b.lab.Config.Logf("sending %d chunks", b.result.Chunks)

	sending, sent := context.WithCancel(ctx)
	var beside sync.WaitGroup
	beside.Go(func() {
		times, failed := b.small(sending, time.Hour)
		b.result.During, b.result.Failed = times, failed
	})
	began := time.Now()
	id, sum, err := b.send(ctx)
	b.result.Sent = time.Since(began)
	sent()
	beside.Wait()
	if err != nil {
		return b.result, err
	}
	b.result.Sum = sum
	b.lab.Config.Logf("downloading")
	began = time.Now()
	got, err := b.download(ctx, id)
	b.result.Got, b.result.Equal = time.Since(began), err == nil && got == sum
	if err != nil {
		return b.result, err
	}
	for _, n := range b.lab.Nodes {
		b.result.Disk += meter.DirSize(n.DataPath())
	}
	unwatch()
	watchers.Wait()
	return b.result, nil
}

// send uploads all chunks, and returns the message ID and checksum.
func (b *mailboxBench) send(ctx context.Context) (id, sum string, err error) {
	all := sha256.New()
	for n := 1; n <= b.result.Chunks; n++ {
		size := min(b.run.ChunkBytes, b.run.Bytes-int64(n-1)*b.run.ChunkBytes)
		if _, err := io.Copy(all, chunkContent(n, size)); err != nil {
			return "", "", err
		}
		if id, err = b.sendChunk(ctx, id, n, size); err != nil {
			return "", "", fmt.Errorf("faults: chunk %d: %w", n, err)
		}
		b.lab.Config.Logf("chunk %d of %d", n, b.result.Chunks)
	}
	return id, hex.EncodeToString(all.Sum(nil)), nil
}

// chunkContent returns deterministic random bytes for chunk n.
func chunkContent(n int, size int64) io.Reader {
	return io.LimitReader(rand.NewChaCha8([32]byte{byte(n), byte(n >> 8), 1}), size)
}

// sendChunk retries a chunk until a node accepts it.
func (b *mailboxBench) sendChunk(ctx context.Context, id string, n int, size int64) (string, error) {
	var last error
	for try := range chunkTries {
		if try > 0 {
			b.result.Retried++
			if err := faults.Sleep(ctx, 500*time.Millisecond); err != nil {
				return "", err
			}
		}
		body := chunkContent(n, size)
		if b.run.Kill && b.result.Killed == "" && n == (b.result.Chunks+1)/2 {
			body = &tripwire{Reader: body, left: size / 2, trip: func() { b.result.Killed = killLeaderOf(ctx, b.lab, bigRecipient) }}
		}
		path := bigSender + "/outbox"
		if id != "" {
			path += "/" + id + "/" + strconv.Itoa(n)
		}
		got, err := b.post(ctx, b.node(n+try), path, bigRecipient, fmt.Sprintf("%d:%d", n, b.result.Chunks), body, size)
		if err == nil {
			return got, nil
		}
		last = err
		b.lab.Config.Logf("again: %v", err)
	}
	return "", last
}

// tripwire calls trip once, after left bytes have been read.
type tripwire struct {
	io.Reader
	left int64
	trip func()
}

// Read implements io.Reader.
func (t *tripwire) Read(p []byte) (int, error) {
	n, err := t.Reader.Read(p)
	if t.left -= int64(n); t.left <= 0 && t.trip != nil {
		t.trip()
		t.trip = nil
	}
	return n, err
}

// post sends a message or a chunk and returns the message's id.
func (b *mailboxBench) post(ctx context.Context, n *faults.Node, path, to, chunk string, body io.Reader, size int64) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.HTTP+"/messageexchange/"+path, body)
	if err != nil {
		return "", err
	}
	request.ContentLength = size
	request.Header.Set("mex-to", to)
	request.Header.Set("mex-WorkflowID", "BENCH")
	if chunk != "" {
		request.Header.Set("mex-Chunk-Range", chunk)
	}
	resp, err := b.ask(request, bigSender)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var taken struct {
		ID string `json:"message_id"`
	}
	if resp.StatusCode != http.StatusAccepted {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1000))
		return "", fmt.Errorf("%s: %s", resp.Status, text)
	}
	return taken.ID, json.NewDecoder(resp.Body).Decode(&taken)
}

// ask sends a request as a mailbox's owner. It avoids call.Client, which buffers whole bodies.
func (b *mailboxBench) ask(request *http.Request, mailbox string) (*http.Response, error) {
	for name, values := range mailboxOf(mailbox).AuthHeader() {
		request.Header[name] = values
	}
	return b.client.Do(request)
}

// node returns the node that gets a client's kth request.
func (b *mailboxBench) node(k int) *faults.Node {
	if b.run.Across {
		k = farthestNode
	}
	return b.lab.RunningNode(k)
}

// small sends small messages for the given time, and returns their sorted latencies.
func (b *mailboxBench) small(ctx context.Context, long time.Duration) (times []time.Duration, failed int) {
	ctx, cancel := context.WithTimeout(ctx, long)
	defer cancel()
	senders := 1
	if b.run.Across {
		senders = distantSenders
	}
	var mu sync.Mutex // guards the results
	var sending sync.WaitGroup
	for range senders {
		sending.Go(func() {
			own, ownFailed := b.sendSmall(ctx)
			mu.Lock()
			defer mu.Unlock()
			times, failed = append(times, own...), failed+ownFailed
		})
	}
	sending.Wait()
	slices.Sort(times)
	return times, failed
}

// sendSmall sends one small message after another until ctx is done, and returns their latencies.
func (b *mailboxBench) sendSmall(ctx context.Context) (times []time.Duration, failed int) {
	for k := 0; faults.Sleep(ctx, smallEvery) == nil; k++ {
		began := time.Now()
		_, err := b.post(ctx, b.node(k), bigSender+"/outbox", smallRecipient, "", bytes.NewReader([]byte("small")), 5)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			failed++
		default:
			times = append(times, time.Since(began))
		}
	}
	return times, failed
}

// download reads all chunks and returns their checksum.
func (b *mailboxBench) download(ctx context.Context, id string) (string, error) {
	all := sha256.New()
	for n := 1; n <= b.result.Chunks; n++ {
		if err := b.downloadChunk(ctx, id, n, all); err != nil {
			return "", fmt.Errorf("faults: downloading chunk %d: %w", n, err)
		}
	}
	return hex.EncodeToString(all.Sum(nil)), nil
}

// openChunk requests a chunk until a node responds. The one that was killed may not be listening yet.
func (b *mailboxBench) openChunk(ctx context.Context, id string, n int) (*http.Response, error) {
	for try := 0; ; try++ {
		url := fmt.Sprintf("http://%s/messageexchange/%s/inbox/%s/%d", b.node(n+try).HTTP, bigRecipient, id, n)
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return nil, err
		}
		resp, err := b.ask(request, bigRecipient)
		if !errors.Is(err, syscall.ECONNREFUSED) || try == chunkTries {
			return resp, err
		}
		if err := faults.Sleep(ctx, 500*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

func (b *mailboxBench) downloadChunk(ctx context.Context, id string, n int, into hash.Hash) error {
	resp, err := b.openChunk(ctx, id, n)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	want := http.StatusPartialContent
	if n == b.result.Chunks {
		want = http.StatusOK
	}
	if resp.StatusCode != want {
		return fmt.Errorf("got status %s", resp.Status)
	}
	_, err = io.Copy(into, resp.Body)
	return err
}

// Wrong implements [faults.Report].
func (r MailboxResult) Wrong() string {
	if r.Equal {
		return ""
	}
	return "the download differs from the upload"
}

// WriteText writes a table.
func (r MailboxResult) WriteText(w io.Writer) error {
	const mib = 1 << 20
	lines := []string{
		fmt.Sprintf("message           %d MiB in %d chunks", r.Bytes/mib, r.Chunks),
		fmt.Sprintf("sent              %.1f s, %.1f MiB/s, %d chunks resent", r.Sent.Seconds(), float64(r.Bytes)/mib/r.Sent.Seconds(), r.Retried),
		fmt.Sprintf("downloaded        %.1f s, %.1f MiB/s", r.Got.Seconds(), float64(r.Bytes)/mib/r.Got.Seconds()),
		fmt.Sprintf("killed            %s", r.Killed),
		fmt.Sprintf("equal             %v, sha256 %s", r.Equal, r.Sum),
		fmt.Sprintf("small before      %s", outcome.HistogramOf(r.Before).Summary()),
		fmt.Sprintf("small during      %s, %d failed", outcome.HistogramOf(r.During).Summary(), r.Failed),
		fmt.Sprintf("disk, all nodes   %d MiB", r.Disk/mib),
	}
	for _, id := range slices.Sorted(maps.Keys(r.Peaks)) {
		lines = append(lines, fmt.Sprintf("peak memory %s    %d MiB", id, r.Peaks[id]/mib))
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}
